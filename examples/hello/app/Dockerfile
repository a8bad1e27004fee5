# psql comes from PostgreSQL, and the web server from BusyBox.
FROM postgres:15
COPY --from=busybox /bin/busybox /opt/busybox
COPY page.sh /srv/cgi-bin/index.cgi
HEALTHCHECK --interval=2s --start-period=30s CMD ["/opt/busybox", "nc", "127.0.0.1", "8000", "-e", "true"]
ENTRYPOINT ["/opt/busybox", "httpd", "-f", "-p", "8000", "-h", "/srv"]
