version: '3.13'
services:
  a:
    image: busybox
    networks: { front: { aliases: [www, web], driver_opts: { com.example: x } }, back, outside }
    ports:
      - '8080:80'
      - '53:53/udp'
      - '9000-9001:9000-9001'
      - { target: 443, published: 8443, mode: host }
      - '77'
  b: { image: busybox, networks: [back] }
  host: { image: busybox, networks: [hostnet] }
networks:
  front: { driver: overlay, driver_opts: { encrypted: '' }, attachable: true, labels: { x: y } }
  back: { internal: true, ipam: { driver: default, config: [{ subnet: 10.9.0.0/24 }] } }
  outside: { external: true, name: other_net }
  hostnet: { external: true, name: host }
  custom: { name: my-own }
  unused:
