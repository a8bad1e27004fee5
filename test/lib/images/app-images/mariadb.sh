#!/bin/sh
# Like the official image's entrypoint with MARIADB_ALLOW_EMPTY_ROOT_PASSWORD: it initialises an empty directory once.
set -e
[ "$1" = mariadbd ] || exec "$@"
chown -R mysql:mysql /var/lib/mysql
[ -d /var/lib/mysql/mysql ] ||
  /usr/bin/mariadb-install-db --user=mysql --datadir=/var/lib/mysql --auth-root-authentication-method=normal --skip-name-resolve --force
exec "$@" --user=mysql --datadir=/var/lib/mysql
