services:
  a:
    image: busybox
    deploy:
      mode: replicated
      replicas: 6
      endpoint_mode: dnsrr
      labels: { a: true, b: 1.5, c }
      update_config:
        {
          parallelism: 0,
          delay: 90s,
          failure_action: rollback,
          monitor: 1h0m5s,
          max_failure_ratio: 0.3,
          order: start-first,
        }
      rollback_config: { parallelism: 1, delay: 0s, failure_action: pause, monitor: 500ms, order: stop-first }
      restart_policy: { condition: any, delay: 5s, max_attempts: 0, window: 2m }
      resources:
        limits: { cpus: '0.50', memory: 1.5g, pids: 100 }
        reservations:
          cpus: 0.25
          memory: 20M
          generic_resources: [{ discrete_resource_spec: { kind: SSD, value: 2 } }]
  job: { image: busybox, deploy: { mode: replicated-job, replicas: 2 } }
  everywhere: { image: busybox, deploy: { mode: global } }
  none: { image: busybox, deploy: { replicas: 0 } }
  scaled: { image: busybox, scale: 4 }
