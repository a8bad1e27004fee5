version: '3.8'
services:
  traefik:
    image: traefik
    command:
      - --providers.swarm.exposedByDefault=false
      - --providers.swarm.network=proxy
      - --providers.swarm.refreshSeconds=1
      - --entrypoints.web.address=:80
      - --global.checkNewVersion=false
    ports: ['80:80']
    volumes: ['/var/run/docker.sock:/var/run/docker.sock:ro']
    networks: [proxy]
    deploy:
      placement:
        constraints: [node.role == manager]
  shop:
    image: nginx
    hostname: 'shop-{{.Task.Slot}}'
    configs: [{ source: site, target: /etc/nginx/conf.d/default.conf }]
    networks: [default, proxy]
    deploy:
      replicas: 3
      labels:
        - traefik.enable=true
        - traefik.http.routers.shop.rule=PathPrefix(`/shop`)
        - traefik.http.services.shop.loadbalancer.server.port=80
configs:
  site: { file: ../hostname.conf }
networks:
  proxy: { external: true }
