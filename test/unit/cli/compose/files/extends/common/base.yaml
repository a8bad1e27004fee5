services:
  web:
    extends: plain
    environment: { LEVEL: base, ROOT: '${ROOT:-/}' }
    env_file: ./web.env
    volumes: ['./src:/src']
    build: { context: . }
  plain:
    image: busybox
    labels: { from: plain }
    healthcheck: { test: [CMD, 'true'], interval: 1m }
