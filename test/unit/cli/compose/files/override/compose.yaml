services:
  web:
    image: example/web:1
    command: [serve]
    entrypoint: /entry
    environment: [A=1, B=2, C]
    labels: { one: 1, two: 2 }
    ports: ['80:80', '443:443']
    expose: [3000]
    volumes: ['data:/data', './src:/src']
    dns: 1.1.1.1
    extra_hosts: { one: 10.0.0.1 }
    depends_on: [db]
    networks: [front]
    healthcheck: { test: [CMD, one], interval: 5s }
    logging: { driver: json-file, options: { max-size: 1m } }
    ulimits: { nofile: 10 }
    cap_add: [NET_ADMIN]
    tmpfs: [/run]
    secrets: [one]
    deploy:
      {
        replicas: 2,
        labels: [a=1],
        resources: { limits: { cpus: '0.5', memory: 50M } },
        placement: { constraints: [node.role==worker] },
      }
  db: { image: postgres }
  same: { image: one, logging: { driver: syslog, options: { tag: a } } }
networks: { front: { driver_opts: { a: 1 }, labels: [x=1] } }
volumes: { data: { driver: local } }
secrets: { one: { file: ./one } }
