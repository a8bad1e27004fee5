# The task with the lowest address becomes the primary.
self=$(hostname -i)
peers() { getent hosts tasks.redis | cut -d ' ' -f 1 | sort; }

# Many start scripts wait a moment and then expect their own address, although nothing listens there yet.
sleep 5
peers | grep -qxF "$self" || { echo "tasks.redis does not list $self"; exit 1; }

until [ "$(peers | wc -l)" = 3 ]; do sleep 1; done
primary=$(peers | head -n 1)
[ "$primary" = "$self" ] || set -- --replicaof "$primary" 6379
exec docker-entrypoint.sh redis-server --protected-mode no --repl-diskless-sync-delay 0 "$@"
