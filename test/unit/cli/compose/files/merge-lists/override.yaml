services:
  a:
    security_opt: [two]
    group_add: [two]
    env_file: b.env
    devices: ['/dev/b:/dev/x']
    configs: [{ source: d, target: /c }]
    deploy: { placement: { preferences: [{ spread: b }] } }
    sysctls: [a=2, b=3]
    annotations: [a=2]
    command:
    image: !override other
configs: { d: { content: z } }
networks: { n: { ipam: { config: [{ subnet: 10.0.0.0/24, gateway: 10.0.0.2 }] } } }
