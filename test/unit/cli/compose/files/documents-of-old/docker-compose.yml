version: '2.4'
services:
  app:
    image: memcached
    mem_limit: 64m
    cpus: '0.2'
    restart: 'no'
    network_mode: bridge
    labels:
      - 'quoted=yes'
