version: '3.13'
services:
  a:
    image: busybox
    volumes:
      - /anonymous
      - data:/data
      - data:/ro:ro
      - data:/nocopy:nocopy
      - labelled:/labelled
      - outside:/outside
      - named:/named
      - /abs:/abs:ro
      - /shared:/shared:rshared
      - { type: tmpfs, target: /tmp, tmpfs: { size: 67108864 } }
      - { type: bind, source: /long, target: /long, bind: { propagation: rslave } }
      - { type: volume, source: data, target: /long-volume, read_only: true, volume: { nocopy: true } }
volumes:
  data:
  labelled: { driver: local, driver_opts: { type: nfs, o: 'addr=10.0.0.1' }, labels: { a: b } }
  outside: { external: true, name: other_volume }
  named: { name: my-volume }
