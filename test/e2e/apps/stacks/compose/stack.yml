version: '3.8'
services:
  auth:
    image: nginx
    hostname: auth-1
    configs: [{ source: site, target: /etc/nginx/conf.d/default.conf }]
    networks: [proxy]
    deploy:
      placement:
        constraints: [node.labels.rack == 1]
configs:
  site: { file: ../hostname.conf }
networks:
  proxy: { external: true }
