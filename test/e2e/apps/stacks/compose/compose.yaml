name: wiki
services:
  wiki:
    image: nginx
    hostname: wiki-1
    volumes: ['../hostname.conf:/etc/nginx/conf.d/default.conf:ro']
    networks: [default, proxy]
    depends_on: [search]
  search:
    image: nginx
    hostname: search-1
    volumes: ['../hostname.conf:/etc/nginx/conf.d/default.conf:ro']
networks:
  proxy: { external: true }
