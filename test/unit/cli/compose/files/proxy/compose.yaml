services:
  proxy:
    image: traefik:v3.3
    command: --providers.swarm.endpoint=unix:///var/run/docker.sock --entrypoints.web.address=:80 --log.level="DEBUG"
    ports:
      - target: 80
        published: 80
        mode: host
      - target: 443
        published: '443'
        protocol: tcp
        mode: host
    networks: [edge]
    volumes: ['/var/run/docker.sock:/var/run/docker.sock:ro']
    deploy:
      mode: global
      placement: { constraints: [node.role == manager] }
  whoami:
    image: traefik/whoami
    networks: [edge]
    deploy:
      replicas: 3
      labels:
        - traefik.enable=true
        - traefik.http.routers.whoami.rule=Host(`whoami.${DOMAIN:-localhost}`)
        - traefik.http.middlewares.auth.basicauth.users=admin:$$apr1$$x$$y
        - traefik.http.services.whoami.loadbalancer.server.port=80
networks:
  edge: { driver: overlay, attachable: true, name: edge }
