services:
  broker: { image: 'docker.io/library/redis:7', restart: unless-stopped, volumes: [redisdata:/data] }
  webserver:
    image: ghcr.io/example/paperless:latest
    depends_on: [broker, gotenberg, tika]
    ports: ['8000:8000']
    volumes: [data:/usr/src/data, ./export:/usr/src/export, ./consume:/usr/src/consume]
    environment: { PAPERLESS_REDIS: redis://broker:6379, PAPERLESS_TIKA_ENABLED: 1, USERMAP_UID }
  gotenberg:
    image: docker.io/gotenberg/gotenberg:8.7
    command: ['gotenberg', '--chromium-disable-javascript=true', '--chromium-allow-list=file:///tmp/.*']
  tika: { image: 'docker.io/apache/tika:latest' }
volumes: { data, redisdata }
