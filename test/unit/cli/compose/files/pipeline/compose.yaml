x-common: &common
  image: ${AIRFLOW_IMAGE_NAME:-apache/airflow:2.10.4}
  environment: &common-env
    AIRFLOW__CORE__EXECUTOR: CeleryExecutor
    AIRFLOW__CORE__FERNET_KEY: ''
    AIRFLOW__CORE__LOAD_EXAMPLES: 'true'
    _PIP_ADDITIONAL_REQUIREMENTS: ${_PIP_ADDITIONAL_REQUIREMENTS:-}
  volumes:
    - ${AIRFLOW_PROJ_DIR:-.}/dags:/opt/airflow/dags
  user: '${AIRFLOW_UID:-50000}:0'
  depends_on: &common-depends-on
    redis: { condition: service_healthy }
services:
  redis:
    image: redis:7.2-bookworm
    expose: [6379]
    healthcheck:
      { test: ['CMD', 'redis-cli', 'ping'], interval: 10s, timeout: 30s, retries: 50, start_period: 30s }
  webserver:
    <<: *common
    command: webserver
    depends_on:
      <<: *common-depends-on
      init: { condition: service_completed_successfully }
  init:
    <<: *common
    entrypoint: /bin/bash
    command:
      - -c
      - |
        if [[ -z "${AIRFLOW_UID}" ]]; then echo "set AIRFLOW_UID"; fi
        one_meg=1048576
        echo $$((one_meg * 2))
    environment: { <<: *common-env, _AIRFLOW_DB_MIGRATE: 'true' }
    user: '0:0'
  flower:
    <<: *common
    command: celery flower
    profiles: [flower]
