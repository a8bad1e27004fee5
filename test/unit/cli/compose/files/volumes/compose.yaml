services:
  a:
    image: busybox
    volumes:
      - /anonymous
      - named:/named
      - named:/again:ro,nocopy
      - ./relative:/relative
      - ../parent:/parent:rw
      - .:/here
      - ~/home:/home/x
      - /absolute/../clean:/clean/../target/
      - /shared:/shared:ro,rshared,z
  b: { image: busybox, volumes: [{ type: cluster, source: csi, target: /csi }] }
volumes:
  named:
    {
      name: 'my_${SUFFIX:-volume}',
      labels: [keep=yes],
      driver_opts: { type: nfs, o: 'addr=10.0.0.1,rw', device: ':/export' },
    }
  csi: { external: true }
  bound: { driver: local, driver_opts: { type: none, o: bind, device: ./bound } }
  unused:
