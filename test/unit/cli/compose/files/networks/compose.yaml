services:
  a: { image: busybox, networks: { default: { aliases: [x] }, custom, outside } }
  b: { image: busybox, network_mode: host }
  c: { image: busybox, network_mode: 'service:b' }
  d: { image: busybox, networks: {} }
  e: { image: busybox, links: ['a:alias'] }
networks:
  default: { driver: overlay, driver_opts: { encrypted: 'true' } }
  custom:
    driver: custom-driver
    enable_ipv6: true
    attachable: true
    internal: false
    ipam:
      driver: default
      config:
        - {
            subnet: 172.28.0.0/16,
            ip_range: 172.28.5.0/24,
            gateway: 172.28.5.254,
            aux_addresses: { host1: 172.28.1.5 },
          }
        - subnet: 2001:db8::/64
      options: { a: b }
    labels: [com.example=1]
  outside: { external: true, name: 'out-${WHERE:-side}' }
  unused:
