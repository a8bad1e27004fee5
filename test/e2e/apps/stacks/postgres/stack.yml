version: '3.8'
services:
  db:
    image: postgres
    environment: { POSTGRES_PASSWORD_FILE: /run/secrets/password }
    secrets: [password]
    volumes: ['db:/var/lib/postgresql/data']
    configs: [{ source: replication, target: /docker-entrypoint-initdb.d/replication.sh }]
    healthcheck: { test: pg_isready -U postgres, interval: 3s, start_period: 2m }
    deploy:
      placement:
        constraints: [node.labels.rack == 3]
  standby:
    image: postgres
    command:
      - sh
      - -ec
      - |
        until pg_isready -h tasks.db; do sleep 1; done
        export PGPASSWORD=$$(cat /run/secrets/password)
        [ -s "$$PGDATA/PG_VERSION" ] || pg_basebackup -h tasks.db -U postgres -D "$$PGDATA" -R -N -c fast
        exec docker-entrypoint.sh postgres
    secrets: [password]
    volumes: ['standby:/var/lib/postgresql/data']
    deploy:
      placement:
        constraints: [node.labels.rack == 2]
  app:
    image: postgres
    init: true
    command: sleep infinity
    environment: { PGUSER: postgres, PGPASSFILE: /run/secrets/pgpass, PGCONNECT_TIMEOUT: 10 }
    secrets: [{ source: pgpass, mode: 0400 }]
    deploy:
      placement:
        constraints: [node.labels.rack == 1]
configs:
  replication: { file: replication.sh }
secrets:
  password: { file: password.txt }
  pgpass: { file: pgpass.txt }
volumes:
  db:
  standby:
