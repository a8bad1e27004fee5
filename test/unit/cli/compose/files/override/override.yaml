services:
  web:
    image: example/web:2
    command: [serve, --debug]
    environment: { B: two, D: 4 }
    labels: [two=zwei, three=3]
    ports: ['8080:80', '443:443']
    expose: ['3000', '4000']
    volumes: ['./other:/src', { type: tmpfs, target: /scratch }]
    dns: [8.8.8.8]
    extra_hosts: ['two:10.0.0.2']
    depends_on: { db: { condition: service_healthy }, cache: { condition: service_started } }
    networks: { front: { aliases: [www] }, back }
    healthcheck: { test: [CMD, two], retries: 2 }
    logging: { driver: syslog }
    ulimits: { nofile: { soft: 1, hard: 2 } }
    cap_add: [NET_ADMIN, SYS_TIME]
    tmpfs: /tmp
    secrets: [{ source: one, target: /run/secrets/one, mode: 0400 }, { source: two }]
    deploy:
      {
        replicas: 3,
        labels: { a: 2, b: 3 },
        resources: { limits: { memory: 1G } },
        placement: { constraints: [node.labels.a==b] },
      }
  cache: { image: redis }
  same: { logging: { options: { other: b } } }
networks: { front: { driver_opts: { b: 2 }, labels: { y: 2 } }, back }
secrets: { two: { file: ./two } }
