services:
  api:
    build:
      context: backend
      target: builder
      args: [VERSION=1.2, HTTP_PROXY]
      cache_from: [example/api:cache]
      labels: { team: core }
    image: example/api
    secrets: [db-password]
    depends_on: { db: { condition: service_healthy } }
  web: { build: ./web, image: example/web, ports: ['80:80'] }
  db:
    image: postgres
    secrets: [{ source: db-password, target: pw, uid: '103', mode: 0440 }]
    environment: { POSTGRES_PASSWORD_FILE: /run/secrets/pw }
    healthcheck: { test: [CMD, pg_isready], start_period: 1m30s, start_interval: 500ms }
secrets: { db-password: { file: db/password.txt } }
