#!/bin/sh
# Gets or renews the certificate, and gives it to each service with the label certificate=wildcard.
# The arguments are lego's. After a failure, the next run completes the work.
set -eu
files=/lego/certificates/_.$DOMAIN
set -- --accept-tos --path /lego --domains "*.$DOMAIN" "$@"
if [ -e "$files.crt" ]; then lego "$@" renew --no-random-sleep; else lego "$@" run; fi

secret=wildcard-$(date -r "$files.crt" +%Y%m%d-%H%M%S)
existing=$(docker secret ls --filter label=certificate=wildcard --format '{{.Name}}')
echo "$existing" | grep -qx "$secret" ||
  cat "$files.crt" "$files.key" | docker secret create --label certificate=wildcard "$secret" -

sites=$(docker service ls --quiet --filter label=certificate=wildcard)
current=$(docker service ls --quiet --filter "label=skep.http.tls=secret:$secret")
for site in $sites; do
  echo "$current" | grep -qx "$site" ||
    docker service update --detach --label-add "skep.http.tls=secret:$secret" "$site"
done
for old in $existing; do [ "$old" = "$secret" ] || docker secret rm "$old"; done
