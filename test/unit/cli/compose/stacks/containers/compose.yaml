version: '3.13'
services:
  all:
    image: busybox:1.36
    command: [sh, -c, 'sleep 1']
    entrypoint: /entry --flag "two words"
    environment: { B: 2, A: 1, EMPTY: '', TEMPLATE: '{{.Task.Slot}}' }
    env_file: own.env
    labels: { container: 'yes', empty: '' }
    hostname: 'h-{{.Task.Slot}}'
    working_dir: /app
    user: '1000:1000'
    read_only: true
    tty: true
    stdin_open: true
    init: true
    stop_signal: SIGQUIT
    stop_grace_period: 90s
    isolation: default
    dns: [1.1.1.1, 8.8.8.8]
    dns_search: [example.com]
    extra_hosts: ['one:10.0.0.1', 'two:10.0.0.2']
    sysctls: { net.core.somaxconn: 1024, a: b }
    cap_add: [net_admin, SYS_TIME]
    cap_drop: [ALL]
    ulimits: { nproc: 100, nofile: { soft: 10, hard: 20 } }
    healthcheck:
      {
        test: [CMD, curl, localhost],
        interval: 10s,
        timeout: 5s,
        retries: 4,
        start_period: 1m,
        start_interval: 2s,
      }
    logging: { driver: json-file, options: { max-size: 10m, max-file: '3' } }
  healthless: { image: busybox, healthcheck: { disable: true }, init: false }
  shell-health: { image: busybox, healthcheck: { test: curl localhost } }
  none-health: { image: busybox, healthcheck: { test: [NONE] } }
