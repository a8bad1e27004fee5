#!/bin/sh
# `stack.sh NAME FILE` deploys a Compose model, and rolls it back if it fails.
# `stack.sh NAME --remove` removes the stack with its volumes.
set -eu
stack=$SKEP_URL/skep/v1/stacks/$1

# Leaves the response in $answer.
skep() {
  answer=$(curl -sS --fail-with-body --cacert "$SKEP_CERTS/ca.pem" --cert "$SKEP_CERTS/cert.pem" \
    --key "$SKEP_CERTS/key.pem" "$@") || { show .message >&2; exit 1; }
}
show() { printf %s "$answer" | jq -er "$1"; }

if [ "$2" = --remove ]; then
  skep -X DELETE "$stack?volumes=true"
  show '[.volumes[] | "\(.action) \(.name) on \(.hostname)"] | join("\n")'
  exit
fi

skep --json "@$2" "$stack?wait=true"
show '"\(.deploymentId): \(.status)"'
status=$(show .status)
if [ "$status" = failed ]; then
  show '.cause | "\(.serviceName): \(.text)"'
  if good=$(show .rollbackTo); then
    skep -X POST "$stack/rollback?from=$(show .deploymentId)&to=$good&wait=true"
    show '"rollback: \(.status)"'
  fi
fi
[ "$status" = converged ]
