services:
  web:
    ports: !override ['8443:443']
    environment: { DROP: !reset null, NEW: 3 }
    command: !reset null
    volumes: !override
      - cc:/c
    deploy: { resources: !reset {} }
    networks: !override { two: { aliases: [x] } }
  gone: !reset null
volumes: { cc }
