# A back end of many services that share one file of settings.
name: backend
services:
  studio:
    container_name: studio
    image: example/studio:20250113
    restart: unless-stopped
    healthcheck:
      test:
        [
          'CMD',
          'node',
          '-e',
          "fetch('http://studio:3000/api/profile').then((r) => {if (r.status !== 200) throw new Error(r.status)})",
        ]
      timeout: 10s
      interval: 5s
      retries: 3
    depends_on: { analytics: { condition: service_healthy } }
    environment:
      STUDIO_PG_META_URL: http://meta:8080
      DEFAULT_ORGANIZATION_NAME: ${STUDIO_DEFAULT_ORGANIZATION}
      PUBLIC_URL: ${PUBLIC_URL:-http://${HOST_NAME:-localhost}:${HTTP_PORT}}
  gateway:
    image: kong:2.8.1
    ports: ['${HTTP_PORT}:8000/tcp', '${HTTPS_PORT}:8443/tcp']
    volumes: ['./volumes/api/kong.yml:/home/kong/temp.yml:ro,z']
    entrypoint: bash -c 'eval "echo \"$$(cat ~/temp.yml)\"" > ~/kong.yml && /docker-entrypoint.sh kong docker-start'
  analytics:
    image: example/logflare:1.4.0
    ports: [4000:4000]
    healthcheck: { test: ['CMD', 'curl', 'http://localhost:4000/health'] }
    depends_on: { db: { condition: service_healthy } }
  db:
    image: example/postgres:15.8.1
    healthcheck: { test: pg_isready -U postgres -h localhost, interval: 5s }
    volumes: ['./volumes/db/data:/var/lib/postgresql/data:Z', 'db-config:/etc/postgresql-custom']
    command: ['postgres', '-c', 'config_file=/etc/postgresql/postgresql.conf', '-c', 'log_min_messages=fatal']
volumes: { db-config }
