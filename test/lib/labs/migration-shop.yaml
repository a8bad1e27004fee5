# Docker's routing mesh needs IPVS, which some kernels lack. So all services use `dnsrr` and ports in host mode.
# With EARLY=0, only the database has a replica.
version: '3.8'
x-dnsrr: &dnsrr { endpoint_mode: dnsrr }
services:
  traefik:
    image: traefik
    command:
      - --providers.swarm.exposedByDefault=false
      - --providers.swarm.network=shop_front
      - --providers.swarm.refreshSeconds=1
      - --entrypoints.web.address=:80
      - --global.checkNewVersion=false
    ports: [{ target: 80, published: 80, mode: host }]
    volumes: ['/var/run/docker.sock:/var/run/docker.sock:ro']
    networks: [front]
    deploy:
      <<: *dnsrr
      mode: global
      placement: { constraints: [node.role == manager] }
  web:
    image: busybox
    command: httpd -f -h /www
    stop_signal: SIGKILL
    configs: [{ source: page, target: /www/index.html }]
    networks: [front]
    deploy:
      <<: *dnsrr
      replicas: ${EARLY:-2}
      labels:
        - traefik.enable=true
        - traefik.http.routers.shop.rule=PathPrefix(`/`)
        - traefik.http.services.shop.loadbalancer.server.port=80
  db:
    image: postgres
    environment: { POSTGRES_PASSWORD_FILE: /run/secrets/password }
    secrets: [password]
    volumes: ['data:/var/lib/postgresql/data']
    networks: [back]
    deploy: *dnsrr
  # Adds rows, and notes each acknowledged one in an anonymous volume. It would also write to an empty database.
  writer:
    image: postgres
    command:
      - sh
      - -c
      - |
        export PGPASSWORD=$$(cat /run/secrets/password) PGCONNECT_TIMEOUT=2
        while sleep 0.5; do
          timeout 5 psql -h db -U postgres -qAt -c "set client_min_messages to error;
            create table if not exists rows (at bigint);
            insert into rows values (extract(epoch from now()) * 1000) returning at" >>/acks/rows
        done
    stop_signal: SIGKILL
    secrets: [password]
    volumes: [/acks]
    networks: [back]
    deploy:
      <<: *dnsrr
      replicas: ${EARLY:-1}
      restart_policy: { condition: on-failure }
  # Each replica notes its starts in a volume of its own.
  shard:
    image: busybox
    command: [sh, -c, 'echo $$NODE >>/data/starts; exec sleep 1000000']
    environment: { NODE: '{{.Node.Hostname}}' }
    stop_signal: SIGKILL
    volumes: ['shard:/data']
    networks: [back]
    deploy: { <<: *dnsrr, replicas: '${EARLY:-2}' }
networks:
  front: { attachable: true }
  back:
volumes:
  data:
  shard: { name: 'shard-{{.Task.Slot}}' }
configs:
  page: { file: ./page.html }
secrets:
  password: { file: ./password }
