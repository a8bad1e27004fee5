#!/bin/sh
# Behaves like the official image's entrypoint. As root, it gives /data to the user redis, and runs the server as that user.
set -eu
case $1 in -* | *.conf) set -- redis-server "$@" ;; esac
if [ "$1" = redis-server ] && [ "$(id -u)" = 0 ]; then
  find . ! -user redis -exec chown redis {} +
  exec su -p redis -c 'exec "$0" "$@"' -- "$@"
fi
exec "$@"
