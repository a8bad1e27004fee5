# A page, the database that it finds by name, and a volume that outlives both.
#
#   docker stack deploy -c stack.yml guestbook
#   wget -qO- --post-data 'Hello from Ada' http://localhost:8080/
#   RELEASE=2 docker stack deploy -c stack.yml guestbook      # new containers, old entries
version: '3.8'

services:
  web:
    image: ${IMAGE:-busybox}
    init: true
    command: httpd -f -h /srv
    environment:
      DATABASE: http://db/
      RELEASE: ${RELEASE:-1}
    configs:
      - source: page
        target: /srv/cgi-bin/index.cgi
        mode: 0555
    networks: [front, back]
    ports:
      - target: 80
        published: 8080
        mode: host

  db:
    image: ${IMAGE:-busybox}
    init: true
    command: httpd -f -h /srv
    environment:
      RELEASE: ${RELEASE:-1}
    configs:
      - source: entries
        target: /srv/cgi-bin/index.cgi
        mode: 0555
    volumes:
      - entries:/data
    networks: [back]

networks:
  front:
  # No access to the outside, and none from there except through the page.
  back:
    internal: true

volumes:
  entries:

configs:
  page:
    file: ./page.sh
  entries:
    file: ./entries.sh
