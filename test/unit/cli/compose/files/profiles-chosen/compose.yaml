services:
  always: { image: busybox, depends_on: { debug: { condition: service_started, required: false } } }
  debug: { image: busybox, profiles: [debug, all], networks: [debug] }
  test: { image: busybox, profiles: [test], volumes: ['test:/x'] }
  both: { image: busybox, profiles: [all], depends_on: [debug] }
networks: { debug }
volumes: { test }
