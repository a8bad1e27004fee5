version: '3.8'
services:
  redis:
    image: redis
    command: sh /start.sh
    configs: [start.sh]
    deploy:
      replicas: 3
      placement: { max_replicas_per_node: 1 }
configs:
  start.sh: { file: start.sh }
