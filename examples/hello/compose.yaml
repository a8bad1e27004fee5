# A page that counts its visits: nginx, an application that is built here, a migration and PostgreSQL.
#
#   skep deploy hello
#   wget -qO- http://HOST:8080/
services:
  proxy:
    image: nginx
    ports: ['8080:80']
    volumes: ['./nginx.conf:/etc/nginx/nginx.conf:ro']
    depends_on: [app]
    deploy: { replicas: 2 }

  app:
    build: app
    init: true
    environment: &client
      PGHOST: db
      PGUSER: postgres
      PGPASSWORD: &password ${PASSWORD:-example}
    depends_on:
      migrate: { condition: service_completed_successfully }
    deploy: { replicas: 2 }

  migrate:
    image: postgres:15
    command: psql -v ON_ERROR_STOP=1 -f /migrate.sql
    environment: *client
    volumes: ['./migrate.sql:/migrate.sql:ro']
    depends_on:
      db: { condition: service_healthy }

  db:
    image: postgres:15
    environment: { POSTGRES_PASSWORD: *password }
    volumes: ['data:/var/lib/postgresql/data']
    healthcheck: { test: pg_isready -h 127.0.0.1, interval: 2s, start_period: 2m }

volumes:
  data:
