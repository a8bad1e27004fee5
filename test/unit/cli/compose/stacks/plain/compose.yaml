services:
  web:
    image: nginx
    ports: ['80:80']
    networks: [default]
  db: { image: 'postgres:17@sha256:fec42f399876eb6faf9e008570597741c87ff7662a54185593e74b09ce83d177' }
