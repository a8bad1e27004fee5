networks: { monitor-net: { driver: bridge } }
volumes: { prometheus_data: {}, grafana_data: {} }
services:
  prometheus:
    image: prom/prometheus:v3.1.0
    command:
      - '--config.file=/etc/prometheus/prometheus.yml'
      - '--storage.tsdb.retention.time=200h'
      - '--web.enable-lifecycle'
    volumes: ['./prometheus:/etc/prometheus', 'prometheus_data:/prometheus']
    networks: [monitor-net]
    labels: { org.label-schema.group: monitoring }
  nodeexporter:
    image: prom/node-exporter:v1.8.2
    volumes: ['/proc:/host/proc:ro', '/sys:/host/sys:ro', '/:/rootfs:ro,rslave']
    command: ['--path.rootfs=/rootfs', '--collector.filesystem.mount-points-exclude=^/(sys|proc)($$|/)']
    pid: host
    expose: [9100]
    networks: [monitor-net]
  cadvisor:
    image: gcr.io/cadvisor/cadvisor:v0.49.2
    privileged: true
    devices: [/dev/kmsg:/dev/kmsg]
    volumes: ['/var/run:/var/run:rw', '/var/lib/docker/:/var/lib/docker:ro']
    networks: [monitor-net]
  grafana:
    image: grafana/grafana:11.4.0
    environment:
      - GF_SECURITY_ADMIN_USER=${ADMIN_USER:-admin}
      - GF_USERS_ALLOW_SIGN_UP=false
    networks: [monitor-net]
    labels: [org.label-schema.group=monitoring]
    volumes: ['grafana_data:/var/lib/grafana']
