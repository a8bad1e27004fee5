services:
  a:
    image: busybox
    security_opt: [one]
    group_add: [one]
    env_file: [a.env]
    devices: ['/dev/a:/dev/x']
    configs: [c]
    profiles: []
    deploy: { placement: { preferences: [{ spread: a }] } }
    sysctls: { a: 1 }
    annotations: { a: 1 }
    command: one
configs: { c: { content: x }, d: { content: y } }
networks: { n: { ipam: { config: [{ subnet: 10.0.0.0/24, gateway: 10.0.0.1 }] } } }
