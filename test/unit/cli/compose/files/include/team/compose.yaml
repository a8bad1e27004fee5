services: { api: { image: 'example/api:${TAG}', ports: ['${PORT}:80'], volumes: ['./api:/api'] } }
