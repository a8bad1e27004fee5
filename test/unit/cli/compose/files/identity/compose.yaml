services:
  keycloak:
    image: quay.io/keycloak/keycloak:${KC:?say which version}
    command: start --optimized
    environment:
      KC_DB: postgres
      KC_DB_URL: 'jdbc:postgresql://db/${DB_NAME:-keycloak}?ssl=${SSL:+true}'
      KC_HOSTNAME: https://${HOST:-id.example.com}:${PORT:-8443}/
    healthcheck:
      test: ['CMD-SHELL', "exec 3<>/dev/tcp/127.0.0.1/9000; echo -e 'GET /health/ready HTTP/1.1\r\n' >&3"]
    depends_on: { db: { condition: service_healthy, restart: true } }
    deploy: { resources: { limits: { memory: 2G } } }
  db: { image: postgres:16, healthcheck: { test: 'pg_isready -U $${POSTGRES_USER}', interval: 10s } }
