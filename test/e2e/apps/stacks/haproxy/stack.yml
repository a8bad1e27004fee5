version: '3.8'
services:
  balancer:
    image: haproxy
    ports: ['8081:80']
    configs: [{ source: haproxy, target: /usr/local/etc/haproxy/haproxy.cfg }]
  web:
    image: busybox
    init: true
    hostname: 'web-{{.Task.Slot}}'
    command: sh -c 'hostname >/tmp/index.html && exec httpd -f -h /tmp'
    # So many addresses fit into a response of 512 bytes only if the name is compressed.
    deploy: { replicas: 19 }
configs:
  haproxy: { file: haproxy.cfg }
