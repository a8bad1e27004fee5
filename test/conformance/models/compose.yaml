# The values that `docker compose config` prints differently from how a file has them.
name: other
x-anything: { kept: [1] }
services:
  web:
    image: nginx
    command: sh -c 'echo $$HOME $$$$ 5$'
    environment: { HASH: $$2y$$05$$abc, TOKEN: '${TOKEN}', UNSET: null, EMPTY: '' }
    labels: [price$$=1]
    ports: ['8080-8081:80-81']
    ulimits: { core: 0, nofile: { soft: 0, hard: 10 } }
    blkio_config: { device_read_bps: [{ path: /dev/sda, rate: 1mb }] }
    tty: false
    cpus: 0.3
    configs: [page]
    secrets: [token]
    depends_on:
      db: { condition: service_started }
      debug: { condition: service_started, required: false }
  debug: { image: busybox, profiles: [debug] }
  db:
    image: postgres:17
    volumes: ['data:/data', 'named:/named', '/srv/skep-dumps:/dumps', /anonymous]
volumes:
  data:
  named: { name: written-name }
configs:
  page: { content: 'costs $$5' }
secrets:
  token: { external: true }
