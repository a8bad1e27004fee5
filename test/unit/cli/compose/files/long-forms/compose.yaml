services:
  a:
    image: busybox
    ports:
      - {
          name: web,
          target: 80,
          published: '8080-8090',
          host_ip: 127.0.0.1,
          protocol: tcp,
          app_protocol: http,
          mode: host,
        }
      - { target: 53, protocol: udp }
    volumes:
      - { type: volume, source: data, target: /data, read_only: true, volume: { nocopy: true, subpath: sub } }
      - {
          type: bind,
          source: ./src,
          target: /src,
          bind: { create_host_path: false, propagation: rshared, selinux: z },
        }
      - { type: bind, source: /abs, target: /abs }
      - { type: tmpfs, target: /tmp, tmpfs: { size: 64m, mode: 1777 } }
      - { type: volume, target: /anonymous }
      - { type: image, source: alpine, target: /alpine, image: { subpath: etc } }
    networks:
      front: { aliases: [web, www], ipv4_address: 10.1.0.5, priority: 10, mac_address: 02:42:ac:11:00:01 }
      back:
    depends_on: { b: { condition: service_started, restart: true, required: false } }
    devices: [{ source: /dev/a, target: /dev/b, permissions: r }]
    ulimits: { nofile: { soft: 10, hard: 20 } }
    configs: [{ source: conf, target: /etc/conf, uid: '1', gid: '2', mode: 0400 }]
    logging: { driver: json-file, options: { max-size: 10m, max-file: 3 } }
    credential_spec: { file: spec.json }
    blkio_config: { weight: 300, device_read_bps: [{ path: /dev/sda, rate: 12mb }] }
    storage_opt: { size: 1G }
    post_start: [{ command: ./hook.sh, user: root, privileged: true, environment: [A=b] }]
    pre_stop: [{ command: [./stop.sh, now] }]
  b: { image: busybox }
networks:
  front: { ipam: { config: [{ subnet: 10.1.0.0/24 }] } }
  back: {}
volumes: { data }
configs: { conf: { file: ./conf } }
