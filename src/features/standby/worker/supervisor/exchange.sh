# Orders from skepd, and reports to it. skepd runs `take_order` and `watch` with `docker exec`.

# Sets `order` to the one with the highest epoch. Each has its own file, so a late one cannot replace a newer one.
read_order() {
  order='' newest=0
  for file in "$dir/order.$boot".*; do
    [ -e "$file" ] && [ "${file##*.}" -gt "$newest" ] && newest=${file##*.}
  done
  [ "$newest" = 0 ] || read -r order <"$dir/order.$boot.$newest"
}

is_order_current() {
  read_order
  [ "${order%% *}" = "$epoch" ]
}

take_order() {
  umask 077
  echo "$SKEP_ORDER" >"$dir/new.$$" && mv "$dir/new.$$" "$dir/order.$SKEP_BOOT.${SKEP_ORDER%% *}" &&
    read -r pid <"$dir/pid" && kill -USR1 "$pid"
}

# Nothing starts until the leader has seen the new token, and has answered it.
forget_orders() {
  boot=$(new_token) configured='' lonely=0
  publish proven 0
  set_phase waiting
}

read_files() {
  if [ ! -s "$PGDATA/PG_VERSION" ]; then
    files=empty
  elif [ -e "$PGDATA/standby.signal" ]; then
    files=standby
  else
    files=primary
  fi
}

# Replaces a file's first line in one write, so that no reader finds it empty.
publish() { printf '%s\n' "$2" 1<>"$dir/$1"; }

set_phase() {
  phase=$1
  publish state "$boot $phase $login"
}

# Says why this replica cannot follow its order. An empty text ends that.
fault() {
  read -r known <"$dir/fault"
  [ -z "$1" ] || [ "$1" = "$known" ] || log "$1"
  publish fault "$1"
}

# The facts that need no login.
publish_facts() {
  reign=''
  [ ! -s "$PGDATA/skep.reign" ] || read -r reign <"$PGDATA/skep.reign"
  publish facts "settings=$checksum reign=$reign cost=$switch_cost raised=${limits:+t}"
}

# Prints each new report, until a newer watcher starts.
watch() {
  until [ -s "$dir/state" ]; do sleep 0.1; done
  echo $$ >"$dir/watcher"
  last=''
  while read -r watcher <"$dir/watcher"; [ "${watcher:-$$}" = $$ ]; do
    read -r boot phase login <"$dir/state"
    # The order comes first, so that the other facts are at least as new.
    read_order
    read_files
    read -r server <"$dir/server"
    read -r proven <"$dir/proven"
    read -r facts <"$dir/facts"
    read -r disk <"$dir/disk"
    read -r fault <"$dir/fault"
    [ -n "$fault" ] || read -r fault <"$dir/refusal"
    kept=''
    [ ! -d "$work/kept" ] || kept=$work/kept
    line="$boot|$order|$files|$phase|$login|$server|$proven $facts disk=$disk|$kept|$fault"
    [ "$line" = "$last" ] || printf '%s\n' "$line" || return
    last=$line
    # Clients wait during a switch.
    case "$phase $order" in stopping* | standby*promote*) sleep 0.03 ;; *) sleep 0.2 ;; esac
  done
}
