version: '3.8'
x-app: &app
  image: nextcloud:${NEXTCLOUD_VERSION-30}-fpm
  restart: always
  links: [db]
  volumes:
    - html:/var/www/html:z
services:
  db:
    image: postgres:17-alpine
    env_file: db.env
    volumes:
      - db:/var/lib/postgresql/data:Z
  redis: { image: 'redis:alpine', restart: always }
  app:
    <<: *app
    environment: { POSTGRES_HOST: db, REDIS_HOST: redis }
    env_file: [db.env]
    depends_on: [db, redis]
  cron:
    <<: *app
    entrypoint: /cron.sh
  web:
    image: nginx
    ports: [127.0.0.1:8080:80]
    volumes_from: ['app:ro']
volumes: { db, html }
