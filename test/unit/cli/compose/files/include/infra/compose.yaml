include: [deeper/compose.yaml]
services:
  db:
    image: postgres:${PG}
    volumes: ['./data:/data', 'db:/var/lib']
    env_file: db.env
    networks: [infra]
networks: { infra }
volumes: { db }
