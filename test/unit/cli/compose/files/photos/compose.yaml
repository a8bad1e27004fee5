name: photos
services:
  server:
    container_name: photos_server
    image: ghcr.io/example/photos-server:${PHOTOS_VERSION:-release}
    volumes:
      - ${UPLOAD_LOCATION}:/data
      - /etc/localtime:/etc/localtime:ro
    env_file: [.env]
    ports: ['2283:2283']
    depends_on: [redis, database]
    restart: always
    healthcheck: { disable: false }
  machine-learning:
    image: ghcr.io/example/photos-ml:${PHOTOS_VERSION:-release}-cuda
    deploy:
      resources:
        reservations:
          devices:
            - { driver: nvidia, count: 1, capabilities: [gpu] }
    volumes: [model-cache:/cache]
    env_file: [.env]
  redis:
    image: docker.io/valkey/valkey:8-bookworm@sha256:fec42f399876eb6faf9e008570597741c87ff7662a54185593e74b09ce83d177
    healthcheck: { test: redis-cli ping || exit 1 }
  database:
    image: ghcr.io/example/postgres:14
    environment:
      POSTGRES_PASSWORD: ${DB_PASSWORD}
      POSTGRES_USER: ${DB_USERNAME}
      POSTGRES_INITDB_ARGS: '--data-checksums'
    volumes: ['${DB_DATA_LOCATION}:/var/lib/postgresql/data']
    shm_size: 128mb
volumes:
  model-cache:
