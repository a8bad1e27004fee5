# The functions of the scenes' commands. $SCENE names the project, and $HOSTS lists the DOCKER_HOST of each live host.
# $TOOL is `compose`, `skep` or `stack`.

deploy() {
  case $TOOL in
  # Compose returns while a set-up service still runs, and the next `up` would not start it again.
  compose) "$COMPOSE" up --detach && until_none containers setup ;;
  skep) "$NODE" "$SKEP" deploy ;;
  stack) docker stack deploy --detach --compose-file compose.yaml "$SCENE" ;;
  esac
}

remove() {
  [ "$TOOL" != compose ] || exec "$COMPOSE" down
  [ "$TOOL" != skep ] || exec "$NODE" "$SKEP" down --yes
  until docker stack rm "$SCENE"; do
    # Docker's swarm sometimes finds the network still in use. Skep gets no second try.
    [ -z "$SKEP" ] && sleep 2 || return
  done
  until_none on_each_host docker ps --all --quiet --filter "label=com.docker.stack.namespace=$SCENE" &&
    until_none on_each_host docker network ls --quiet --filter "name=${SCENE}_default"
}

# Gives up after a while, because a task without a node never crashes.
await_rollback() {
  for _ in $(seq 40); do
    docker service inspect --format '{{.Spec.TaskTemplate.ContainerSpec.Env}} {{json .UpdateStatus}}' "$1" |
      grep -qE 'BROKEN|rollback_started' || break
    sleep 1
  done
}

until_none() {
  while [ -n "$("$@")" ]; do sleep 2; done
}

on_each_host() (
  for DOCKER_HOST in $HOSTS; do "$@" || exit; done
)

containers() {
  docker ps --quiet --filter "name=$SCENE[-_]$1"
}

# `docker kill` would turn off the engine's restart policy. The exec dies with its container.
crash() {
  for container in $(containers "$1"); do
    ! docker exec "$container" sh -c 'sleep 1; kill -USR1 1; sleep 60' || return
  done
}

remove_volumes() {
  docker volume ls --quiet --filter "label=scene=$SCENE" | xargs -r docker volume rm
}

# An engine prunes for one caller at a time. Docker 20.10 has no `--all`, and needs none.
prune_volumes() {
  set -- flock /run/prune docker volume prune --force --filter "label=scene=$SCENE"
  "$@" --all || "$@"
}

# Fails if the program does not get its port back.
restart_host_program() {
  [ ! -e "/run/$1.pid" ] || { kill "$(cat "/run/$1.pid")" && sleep 6; }
  busybox nc -ll -p "$1" -e echo host </dev/null >/dev/null 2>&1 &
  echo $! >"/run/$1.pid"
  until [ "$(busybox nc -w 1 10.201.0.1 "$1" </dev/null)" = host ]; do kill -0 $! && sleep 1 || return; done
}
