version: '3.8'
services:
  redis:
    {
      image: 'redis:alpine',
      networks: [frontend],
      deploy: { update_config: { parallelism: 2, delay: 10s }, restart_policy: { condition: on-failure } },
    }
  vote:
    image: example/vote
    ports: [5000:80]
    networks: [frontend]
    depends_on: [redis]
    deploy: { replicas: 2, update_config: { parallelism: 2 }, restart_policy: { condition: on-failure } }
  visualizer:
    image: dockersamples/visualizer:stable
    ports: ['8080:8080']
    stop_grace_period: 1m30s
    volumes: ['/var/run/docker.sock:/var/run/docker.sock']
    deploy: { placement: { constraints: [node.role == manager] } }
networks: { frontend }
