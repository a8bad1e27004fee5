services: { deep: { image: 'busybox:${PG:-none}', volumes: ['./x:/x'] } }
secrets: { deep: { file: ./deep.txt } }
