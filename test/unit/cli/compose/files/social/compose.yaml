services:
  db:
    restart: always
    image: postgres:14-alpine
    shm_size: 256mb
    networks: [internal]
    healthcheck: { test: ['CMD', 'pg_isready', '-U', 'postgres'] }
    environment: ['POSTGRES_HOST_AUTH_METHOD=trust']
  redis:
    image: redis:7-alpine
    networks: [internal]
  web:
    image: example/social:v4
    env_file: [{ path: production.env, required: false }]
    command: bundle exec puma -C config/puma.rb
    networks: [external, internal]
    healthcheck:
      test: ['CMD-SHELL', "curl -s --noproxy localhost localhost:3000/health | grep -q 'OK' || exit 1"]
    ports: ['127.0.0.1:3000:3000']
    depends_on: [db, redis]
    volumes: [./public/system:/social/public/system]
  sidekiq:
    extends: web
    command: bundle exec sidekiq
    ports: !reset []
    healthcheck:
      test: ['CMD-SHELL', "ps aux | grep '[s]idekiq' || false"]
networks:
  external:
  internal: { internal: true }
