#!/bin/sh
# Behaves like the official image's entrypoint. As root, it gives the directories to the user postgres, and becomes that user.
# If PGDATA has no database, it creates one, and runs /docker-entrypoint-initdb.d on a temporary server without TCP.
set -eu
case $1 in -*) set -- postgres "$@" ;; esac
[ "$1" = postgres ] || exec "$@"

mkdir -p "$PGDATA"
chmod 700 "$PGDATA" || :
if [ "$(id -u)" = 0 ]; then
  find "$PGDATA" /var/run/postgresql ! -user postgres -exec chown postgres {} +
  exec su -p postgres -c 'exec "$0" "$@"' -- "$0" "$@"
fi
[ ! -s "$PGDATA/PG_VERSION" ] || exec "$@"

: "${POSTGRES_USER:=postgres}" "${POSTGRES_DB:=$POSTGRES_USER}" "${POSTGRES_HOST_AUTH_METHOD:=scram-sha-256}"
[ -z "${POSTGRES_PASSWORD_FILE:-}" ] || POSTGRES_PASSWORD=$(cat "$POSTGRES_PASSWORD_FILE")
if [ -z "${POSTGRES_PASSWORD:-}" ] && [ "$POSTGRES_HOST_AUTH_METHOD" != trust ]; then
  echo 'There is no database yet, and POSTGRES_PASSWORD is not set.' >&2
  exit 1
fi
export POSTGRES_USER POSTGRES_DB

echo "${POSTGRES_PASSWORD:-unused}" |
  initdb --no-sync --encoding UTF8 --auth trust --username "$POSTGRES_USER" --pwfile /dev/stdin
echo "host all all all $POSTGRES_HOST_AUTH_METHOD" >>"$PGDATA/pg_hba.conf"
echo "listen_addresses = '*'" >>"$PGDATA/postgresql.conf"

# The temporary server gets the container's arguments, but its clients always use the default socket directory.
sql() { PGHOST='' psql -v ON_ERROR_STOP=1 --no-password --username "$POSTGRES_USER" --dbname "$POSTGRES_DB" "$@"; }
pg_ctl start --wait --options "$(shift; for argument; do printf "'%s' " "$argument"; done) -c listen_addresses=''"
exists=$(sql --dbname postgres -Atc "select 1 from pg_database where datname = '$POSTGRES_DB'")
[ -n "$exists" ] || sql --dbname postgres -c "create database \"$POSTGRES_DB\""
for file in /docker-entrypoint-initdb.d/*; do
  case $file in
    *.sh) if [ -x "$file" ]; then "$file"; else set +u && . "$file"; fi ;;
    *.sql) sql -f "$file" ;;
    *.sql.gz) gunzip -c "$file" | sql ;;
  esac
done
pg_ctl stop --wait --mode fast
echo 'PostgreSQL init process complete; ready for start up.'
exec "$@"
