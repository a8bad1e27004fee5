version: '3.8'
services:
  front:
    image: nginx
    ports: ['8080:80']
    configs: [{ source: front, target: /etc/nginx/conf.d/default.conf }]
    deploy: { mode: global }
  api:
    image: nginx
    hostname: 'api-{{.Task.Slot}}'
    configs: [{ source: api, target: /etc/nginx/conf.d/default.conf }]
    healthcheck: { test: wget -qO- http://127.0.0.1/, interval: 3s }
    deploy:
      replicas: 2
      update_config: { order: start-first }
configs:
  front: { file: front.conf }
  api: { file: ../hostname.conf }
