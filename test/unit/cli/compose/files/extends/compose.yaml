services:
  web:
    extends: { file: common/base.yaml, service: web }
    environment: [DEBUG=1, LEVEL=web]
    ports: ['80:80']
  worker:
    extends: web
    command: work
    ports: !reset []
  batch:
    extends: { service: worker }
    volumes: ['./here:/here']
    profiles: [batch]
  plain: { extends: { file: common/base.yaml, service: plain }, image: other }
