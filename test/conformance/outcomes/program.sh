#!/bin/sh
# Plays each kind of service: `program KIND SCENE_SERVICE`. The lines that begin with `@` tell the test what it found.
kind=$1 id=$2
[ -z "$BROKEN" ] || exit 1
end() {
  echo "@end|$id"
  exit "$1"
}
trap 'end 0' TERM
trap 'end 1' USR1

if [ -d /data ]; then
  directory=/data
  # As RabbitMQ does.
  [ "$kind" != broker ] || directory=/data/$HOSTNAME
  mkdir -p "$directory"
  [ -s "$directory/id" ] || cat /proc/sys/kernel/random/uuid >"$directory/id"
  read -r data <"$directory/id"
fi
for file in /etc/app.conf /run/secrets/key; do
  [ ! -e $file ] || files="$files$(cat $file);"
done
case $HOSTNAME in my-*) name=$HOSTNAME ;; esac
echo "@start|$id|$data|image=$IMAGE release=$RELEASE value=$VALUE password=$PASSWORD port=$PORT name=$name user=$(id -u) files=$files"

case $kind in
setup) sleep 1 && end 0 ;;
batch) sleep 2 && end 0 ;;
site | database | broker)
  (sleep "${WARM_UP:-0}" && exec nc -ll -p "${PORT:-80}" -e sh -c "echo $id ${BACKEND:+\$(nc -w 1 $BACKEND 80 </dev/null 2>&-)}") &
  ;;
esac
# `dd` holds its buffer while it waits for a reader. If the kernel kills it, the program fails.
mkfifo /dev/shm/never
dd if=/dev/zero bs="${MEMORY:-128k}" 1<>/dev/shm/never &
wait $!
end 1
