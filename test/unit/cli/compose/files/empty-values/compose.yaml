services:
  a:
    image: busybox
    ports: []
    volumes: []
    labels: {}
    command: ''
    dns: []
    deploy: {}
    configs: []
    depends_on: []
    healthcheck: {}
networks: {}
