version: '3.8'
services:
  etcd:
    image: etcd
    command: sh /start.sh
    configs: [start.sh]
    volumes: ['data:/data']
    deploy: { mode: global }
configs:
  start.sh: { file: start.sh }
volumes:
  data:
