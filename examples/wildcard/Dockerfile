FROM docker:cli
COPY --from=goacme/lego:v4.9.1 /lego /usr/local/bin/lego
