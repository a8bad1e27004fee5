x-node: &node
  image: bitnami/postgresql-repmgr:17
  networks: { db: { aliases: [pg] } }
  deploy: &deploy
    endpoint_mode: dnsrr
    update_config: &serial { parallelism: 1, delay: 30s, order: stop-first, failure_action: rollback }
    rollback_config: *serial
    resources: { limits: { cpus: '2', memory: 4gb }, reservations: { memory: 1gb } }
services:
  pg-0:
    <<: *node
    hostname: 'pg-0.{{.Node.Hostname}}'
    volumes: ['pg-0:/bitnami']
    deploy: { <<: *deploy, placement: { constraints: ['node.labels.pg == 0'] } }
  pg-1:
    <<: *node
    hostname: pg-1
    volumes: ['pg-1:/bitnami']
    deploy: { <<: *deploy, placement: { constraints: ['node.labels.pg == 1'] } }
  backup:
    image: example/backup:{{.Service.Name}}
    deploy: { mode: global-job, restart_policy: { condition: none } }
    secrets: [{ source: s3, uid: '1001', gid: '1001', mode: 256 }]
secrets: { s3: { external: true } }
networks: { db: { driver: overlay, internal: true, driver_opts: { encrypted: '' } } }
volumes: { pg-0, pg-1: { driver: 'local', driver_opts: { type: tmpfs, device: tmpfs, o: size=100m } } }
