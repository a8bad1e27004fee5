services:
  web:
    image: example/web
    ports: ['80:80', '443:443']
    environment: { KEEP: 1, DROP: 2 }
    command: [a, b]
    volumes: ['aa:/a', 'bb:/b']
    deploy: { replicas: 5, resources: { limits: { cpus: '1' } } }
    networks: { one, two }
  gone: { image: example/gone }
volumes: { aa, bb }
networks: { one, two }
