version: '3.13'
services:
  a:
    image: busybox
    secrets: [short, { source: long, target: renamed, uid: '103', gid: '104', mode: 0440 }, outside]
    configs: [conf, { source: conf, target: /etc/conf, mode: 0400 }, named]
secrets:
  short: { file: ./short.txt, labels: { a: b } }
  long: { file: ./short.txt }
  outside: { external: true, name: given }
configs:
  conf: { file: ./conf.txt, template_driver: golang }
  named: { file: ./conf.txt, name: fixed-name }
