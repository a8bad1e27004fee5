#!/bin/sh
# Like the official image: creates the database if PGDATA has none, and runs the server as the user postgres.
# The password is in POSTGRES_PASSWORD, or in the file POSTGRES_PASSWORD_FILE.
set -eu
[ "$1" = postgres ] || exec "$@"
if [ "$(id -u)" = 0 ]; then
  mkdir -p "$PGDATA" /var/run/postgresql
  chown -R postgres:postgres "$PGDATA" /var/run/postgresql
  chmod 700 "$PGDATA"
  exec su -p postgres -c 'exec "$0" "$@"' -- "$0" "$@"
fi
if [ ! -s "$PGDATA/PG_VERSION" ]; then
  echo "${POSTGRES_PASSWORD:-$(cat "$POSTGRES_PASSWORD_FILE")}" |
    initdb --no-sync --encoding UTF8 --auth trust --pwfile /dev/stdin
  echo 'host all,replication all all scram-sha-256' >>"$PGDATA/pg_hba.conf"
  echo "listen_addresses = '*'" >>"$PGDATA/postgresql.conf"
fi
exec "$@"
