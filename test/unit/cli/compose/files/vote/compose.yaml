version: '3'
services:
  redis:
    image: redis:alpine
    networks: [frontend]
    deploy:
      update_config: { parallelism: 2, delay: 10s }
      restart_policy: { condition: on-failure }
  vote:
    image: example/vote:before
    ports: [5000:80]
    networks: [frontend]
    deploy:
      replicas: 2
      update_config: { parallelism: 2 }
      restart_policy: { condition: on-failure, delay: 10s, max_attempts: 3, window: 120s }
  worker:
    image: example/worker
    networks: [frontend, backend]
    deploy:
      labels: [APP=VOTING]
      placement:
        constraints: [node.role == manager, node.labels.disk==ssd]
        preferences: [{ spread: node.labels.zone }]
        max_replicas_per_node: 1
networks: { frontend, backend }
