services: { a: { image: 'busybox:${TAG}', volumes: ['./x:/x'], env_file: sub/a.env } }
