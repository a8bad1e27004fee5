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
    ports: ['8090:80']
    volumes: ['/var/run/docker.sock:/var/run/docker.sock:ro']
    networks: [proxy]
    deploy:
      labels: [skep.api=discover]
      placement:
        constraints: [node.labels.rack == 2]
  prometheus: &prometheus
    image: prometheus
    configs: [{ source: prometheus, target: /etc/prometheus/prometheus.yml }]
    volumes: ['/var/run/docker.sock:/var/run/docker.sock:ro']
    deploy:
      labels: [skep.api=discover]
      placement:
        constraints: [node.labels.rack == 3]
  # The test compares the targets with those of this Prometheus, which has the full API.
  reference:
    <<: *prometheus
    user: root
    deploy:
      placement:
        constraints: [node.labels.rack == 1]
  blog:
    image: nginx
    hostname: 'blog-{{.Task.Slot}}'
    labels: [team=news]
    configs: [{ source: site, target: /etc/nginx/conf.d/default.conf }]
    ports: [{ target: 80, mode: host }]
    networks: [proxy]
    deploy:
      replicas: 3
      labels:
        - traefik.enable=true
        - traefik.http.routers.blog.rule=PathPrefix(`/blog`)
        - traefik.http.services.blog.loadbalancer.server.port=80
configs:
  site: { file: ../hostname.conf }
  prometheus: { file: prometheus.yml }
networks:
  proxy: { external: true }
