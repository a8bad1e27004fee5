#!/bin/sh
# Behaves like the official image's entrypoint: it writes the variables GITEA__SECTION__KEY into app.ini, and runs the
# server as the user git. Unlike that one, it writes the file only once.
set -eu
settings=$GITEA_CUSTOM/conf/app.ini
if [ ! -e "$settings" ]; then
  mkdir -p "$GITEA_CUSTOM/conf"
  env | sed -n 's/^GITEA__\([a-z]*\)__/[\1]\n/p' >"$settings"
  chown -R git:git /data
fi
[ "$*" = 'gitea web' ] || exec "$@"
exec su git -c 'exec gitea web'
