/**
 * The first process of a database's container, in POSIX shell because the image has nothing else. It starts PostgreSQL
 * through the image's own entrypoint, in the role that its newest order names. It needs no skepd to go on.
 * `container.ts` calls its three entry points: `supervise`, `watch` and `take_order`.
 * Behaviour: patroni/postgresql/sync.py; PostgreSQL's src/backend/replication/syncrep.c.
 */
export const supervisorScript = `
set -u
dir=$SKEP_STANDBY_DIR
work=\${PGDATA:-}/pgsql_tmp.skep
name=skep_standby
is_durable="current_setting('synchronous_commit') in ('on', 'remote_apply') and current_setting('fsync') = 'on'"

# --- Orders and reports. skepd runs these with \`docker exec\`.

# Sets \`order\` to the one with the highest epoch. Each has its own file, so a late one cannot replace a newer one.
read_order() {
  order='' newest=0
  for file in "$dir/order.$boot".*; do
    [ -e "$file" ] && [ "\${file##*.}" -gt "$newest" ] && newest=\${file##*.}
  done
  [ "$newest" = 0 ] || read -r order <"$dir/order.$boot.$newest"
}

take_order() {
  umask 077
  echo "$SKEP_ORDER" >"$dir/new.$$" && mv "$dir/new.$$" "$dir/order.$SKEP_BOOT.\${SKEP_ORDER%% *}" &&
    read -r pid <"$dir/pid" && kill -USR1 "$pid"
}

read_files() {
  if [ ! -s "$PGDATA/PG_VERSION" ]; then files=empty
  elif [ -e "$PGDATA/standby.signal" ]; then files=standby
  else files=primary; fi
}

# Prints each new report, until a newer watcher starts.
watch() {
  until [ -s "$dir/state" ]; do sleep 0.1; done
  echo $$ >"$dir/watcher"
  last=''
  while read -r watcher <"$dir/watcher"; [ "\${watcher:-$$}" = $$ ]; do
    read -r boot phase login <"$dir/state"
    # The order comes first, so that the other facts are at least as new.
    read_order
    read_files
    read -r server <"$dir/server"
    read -r proven <"$dir/proven"
    read -r fault <"$dir/fault"
    [ -d "$work/kept" ] && kept=$work/kept || kept=''
    line="$boot|$order|$files|$phase|$login|$server|$proven|$kept|$fault"
    [ "$line" = "$last" ] || printf '%s\\n' "$line" || return
    last=$line
    # Clients wait during a switch.
    case "$phase $order" in stopping* | standby*promote*) sleep 0.03 ;; *) sleep 0.2 ;; esac
  done
}

# Replaces a file's first line in one write, so that no reader finds it empty.
publish() { printf '%s\\n' "$2" 1<>"$dir/$1"; }
set_phase() { phase=$1 && publish state "$boot $phase $login"; }
log() { printf 'skep.standby: %s\\n' "$1" >&2; }
fault() {
  read -r known <"$dir/fault"
  [ -z "$1" ] || [ "$1" = "$known" ] || log "$1"
  publish fault "$1"
}
last_error() { grep . "$dir/errors" | sed -n '$s/^[[:space:]]*//p'; }

# A signal interrupts \`wait\`, but not a command in the foreground.
run() {
  "$@" &
  job=$!
  while :; do
    wait $job && return
    status=$?
    kill -0 $job 2>/dev/null || return $status
  done
}
nap() {
  sleep "$1" &
  wait $!
}

# --- The server.

# Sets \`postmaster\`, \`port\` and \`socket\`. Succeeds if the server is ready, and is not the entrypoint's temporary one.
read_pid_file() {
  postmaster='' listens='' readiness=''
  [ -s "$PGDATA/postmaster.pid" ] || return
  { read -r postmaster; read -r _; read -r _; read -r port; read -r socket; read -r listens; read -r _; read -r readiness; } <"$PGDATA/postmaster.pid"
  [ -n "$listens" ] && [ "$readiness" = ready ]
}

sql() {
  PGPASSWORD=$superuser_password PGOPTIONS="-c statement_timeout=0 \${sql_options:-}" PGCONNECT_TIMEOUT=5 PGAPPNAME=skep \\
    psql -XAtqw -F ' ' -v ON_ERROR_STOP=1 -h "\${socket:-localhost}" -p "$port" -U "$superuser" -d postgres "$@" 2>"$dir/errors"
}

# Keeps one connection, because clients use up all others while their commits wait.
monitor() {
  while :; do
    if read_pid_file; then
      sql <<END | while read -r row; do [ -z "$row" ] || publish server "$row"; done
select extract(epoch from clock_timestamp()), pg_is_in_recovery(),
  exists(select from pg_stat_wal_receiver where status = 'streaming') or
    exists(select from pg_stat_replication where application_name = '$name' and state = 'streaming'),
  coalesce(pg_last_wal_replay_lsn(), '0/0'),
  $is_durable,
  current_setting('synchronous_standby_names') = '$name' \\\\watch 0.25
END
      publish server ''
      sleep 0.5
    fi
    sleep 0.1
  done
}

# Skep's settings stay outside the data directory, so that no clone, backup or later plain server inherits them.
configure() {
  names=$name conninfo=''
  # A former primary must keep the name until it has stopped. Clearing it would acknowledge all commits that wait.
  if [ "$role" = standby ]; then [ "$phase" != standby ] || names=''; elif [ "$sync" = off ]; then names=''; fi
  [ "$role" != standby ] || [ -z "$upstream" ] || conninfo="$upstream application_name=$name options=-cwal_sender_timeout=4s"
  [ "$names $conninfo $upstream_password" != "$configured" ] || return 0
  (umask 077 && echo "*:*:*:$name:$upstream_password" >"$dir/pgpass") &&
    { [ "$(id -u)" != 0 ] || { cp -p "$dir/pgpass" "$dir/pgpass.server" && chown postgres "$dir/pgpass.server"; }; } &&
    cat >"$dir/new.conf" <<END && chmod 644 "$dir/new.conf" && mv "$dir/new.conf" "$dir/postgresql.conf" || return
wal_keep_size = '1GB'
include_if_exists '\${SKEP_USER_CONFIG:-$PGDATA/postgresql.conf}'
hot_standby = on
wal_receiver_timeout = '3s'
wal_retrieve_retry_interval = '1s'
synchronous_standby_names = '$names'
primary_conninfo = '\${conninfo:+$conninfo passfile=$server_passfile}'
END
  read_pid_file
  # A server that has no pid file yet may have read the old file, so the next pass signals it.
  [ -z "$child" ] || { [ -n "$postmaster" ] && kill -HUP "$postmaster"; } || return 0
  configured="$names $conninfo $upstream_password"
}

control() { LC_ALL=C pg_controldata "$PGDATA" 2>/dev/null | sed -n "s/^$1: *//p"; }

# A standby refuses to run with lower limits than its primary had.
list_raised_limits() {
  shift "$SKEP_COMMAND_WORDS"
  for pair in max_connections:max_connections max_worker_processes:max_worker_processes max_wal_senders:max_wal_senders \\
    max_prepared_transactions:max_prepared_xacts max_locks_per_transaction:max_locks_per_xact; do
    needed=$(control "\${pair#*:} setting")
    [ "$(postgres -C "\${pair%:*}" "$@" 2>/dev/null)" -ge "$needed" ] 2>/dev/null || echo "-c \${pair%:*}=$needed"
  done
}

start_server() {
  limits=''
  [ "$files" != standby ] || limits=$(list_raised_limits "$@")
  rm -f "$PGDATA/postmaster.pid"
  set_phase starting
  "$@" $limits -c "config_file=$dir/postgresql.conf" &
  child=$! stalled=0
}

# Takes INT for a fast shutdown, or QUIT for an immediate one. Neither acknowledges a commit that waits.
stop_server() {
  [ -n "$child" ] || return 0
  login=''
  set_phase stopping
  while kill -0 "$child" 2>/dev/null; do
    read_pid_file
    if [ -n "$postmaster" ]; then kill "-$1" "$postmaster" 2>/dev/null; else kill -TERM "$child" 2>/dev/null; fi
    nap 0.05
  done
  wait "$child"
  child=''
  set_phase waiting
}

shut_down() {
  trap '' INT TERM QUIT
  # Clients can still write during this checkpoint, and the shutdown's own one is then short.
  naps=0
  if [ "$phase" = primary ]; then
    sql -c checkpoint
    [ "$sync" != on ] || naps=20
  fi
  stop_server INT
  set_phase stopped
  # Until the switch, nodes send connections here. They get a refusal at once, but would hang without the container.
  while [ $((naps -= 1)) -ge 0 ] && read_order && [ "\${order%% *}" = "$epoch" ]; do nap 0.1; done
  exit 0
}

new_token() { od -An -N16 -tx1 /dev/urandom | tr -d ' \\n'; }

# Nothing starts until the leader has seen the new token, and has answered it.
forget_orders() {
  boot=$(new_token) configured='' lonely=0
  publish proven 0
  set_phase waiting
}

# --- The primary.

# Each clone inherits this mark. Between two pairs, a restore may have rewritten the history within one timeline.
is_of_pair() { [ "$(cat "$PGDATA/skep.pair" 2>/dev/null)" = "$pair" ]; }

# Each start has a new password, which only the leader's memory and the standby get.
admit_standby() {
  password=$(new_token)
  rule="host replication $name all scram-sha-256"
  hba=$(sql_options='-c synchronous_commit=local -c log_statement=none -c log_min_error_statement=panic -c log_min_duration_statement=-1 -c password_encryption=scram-sha-256' sql <<END
select 'create role $name' where not exists(select from pg_roles where rolname = '$name') \\\\gexec
alter role $name login replication password '$password';
show hba_file;
END
  ) || return
  if ! grep -qxF "$rule" "$hba"; then
    { printf '\\n%s\\n' "$rule" >>"$hba" && flush "$hba" && kill -HUP "$postmaster"; } 2>"$dir/errors" || return
  fi
  is_of_pair || { echo "$pair" >"$PGDATA/skep.pair" && flush "$PGDATA/skep.pair" "$PGDATA"; } 2>"$dir/errors" || return
  login="$port $password $major"
  set_phase primary
}

# Commits wait only once the checkpointer has read the setting, and a finished checkpoint shows that it has.
# The standby must then replay all that was flushed by that time.
prove_sync() {
  waits="current_setting('synchronous_standby_names') = '$name' and $is_durable"
  [ "$(sql -c "select $waits")" = t ] && flushed=$(sql -c checkpoint -c 'select pg_current_wal_flush_lsn()') || return
  until [ "$(sql -c "select bool_or(replay_lsn >= '$flushed') from pg_stat_replication where application_name = '$name'")" = t ]; do
    read_order
    [ "\${order%% *}" = "$epoch" ] || return
    sleep 0.2
  done
  publish proven "$epoch"
}

be_primary() {
  if [ -z "$child" ]; then
    case $role:$files in
      *:primary | promote:standby) ;;
      create:empty) rm -rf "$work/partial" && rmdir "$work" 2>/dev/null ;;
      *) fault "its volume has no primary's files"; return ;;
    esac
    fault ''
    start_server "$@"
  fi
  read_pid_file || return
  if [ "$phase" != primary ]; then
    [ "$role" = promote ] || [ "$files" = primary ] || return
    [ "$(sql -c 'select case when pg_is_in_recovery() then pg_promote() else true end')" = t ] || [ "$role" != promote ] || return
    set_phase primary
    rm -f "$dir/excused"
  fi
  if [ -z "$login" ]; then
    admit_standby && fault '' || fault "it cannot admit the standby: $(last_error)"
  fi

  read -r proven <"$dir/proven"
  # In BusyBox's shell, which Alpine's images have, kill succeeds for an empty argument.
  if [ "$sync" = starting ] && [ "$proven" != "$epoch" ] && { [ -z "$prover" ] || ! kill -0 "$prover" 2>/dev/null; }; then
    prove_sync &
    prover=$!
  fi

  # A leader would have told this server to go on alone. So the other one may be the primary, and reads here are stale.
  read -r _ _ streams _ <"$dir/server"
  [ "$sync" != off ] && [ "$streams" = f ] && lonely=$((lonely + 1)) || lonely=0
  if [ $lonely -ge 20 ]; then
    log 'stopping PostgreSQL, because neither the standby nor the leader answers'
    : >"$dir/excused"
    stop_server INT
    forget_orders
  fi
}

# --- The standby.

flush() { sync "$@" 2>/dev/null || sync; }
ask_primary() { PGPASSFILE=$dir/pgpass psql -XAtqw -F ' ' -d "$upstream replication=true" -c "$1" 2>"$dir/errors"; }
to_number() { echo $(((0x\${1%/*} << 32) + 0x\${1#*/})); }
dump_wal() { LC_ALL=C pg_waldump -p "$PGDATA/pg_wal" -t "$timeline" "$@" 2>/dev/null; }

# Prints what a former primary has written that the primary lacks: nothing, no-commits, or perhaps commits.
compare_with_primary() {
  [ "$(control 'Database system identifier')" = "$1" ] || { echo commits; return; }
  timeline=$((0x0$(ls "$PGDATA/pg_wal" | sed -n 's/^\\([0-9A-F]\\{8\\}\\)[0-9A-F]\\{16\\}$/\\1/p' | sed -n '$p')))
  [ "$2" -gt "$timeline" ] || { echo commits; return; }
  history=$(ask_primary "TIMELINE_HISTORY $2") || return
  fork=$(echo "\${history#* }" | awk -v timeline="$timeline" '$1 == timeline { print $2 }')
  checkpoint=$(control 'Latest checkpoint location')
  [ -n "$fork" ] && [ -n "$(dump_wal -s "$checkpoint" -n 1)" ] || { echo commits; return; }
  # After a checkpoint beyond the fork, an empty answer only means that the log of that time is gone.
  [ "$(to_number "$checkpoint")" -lt "$(to_number "$fork")" ] && empty=nothing || empty=commits
  dump_wal -s "$fork" | awk -v found=$empty '
    /^rmgr: Transaction .* desc: (COMMIT|PREPARE)/ { found = "commits"; exit }
    /^rmgr: / { found = "no-commits" }
    END { print found }'
}

move_files() {
  mkdir -p "$2" || return
  for file in "$1"/* "$1"/.[!.]*; do
    case \${file##*/} in pgsql_tmp.skep | lost+found) continue ;; esac
    { [ ! -e "$file" ] && [ ! -L "$file" ]; } || mv "$file" "$2/" || return
  done
  flush "$1" "$2"
}

# Puts a finished clone in place of the old files. After a power cut, the names in \`work\` say where to go on.
install_clone() {
  if [ -d "$work/cloned" ]; then
    move_files "$PGDATA" "$work/old" && mv "$work/cloned" "$work/installing" && flush "$work" || return
  fi
  if [ -d "$work/installing" ]; then
    move_files "$work/installing" "$PGDATA" && rmdir "$work/installing" || return
  fi
  [ -d "$work/old" ] || return 0
  if [ -e "$work/old-is-redundant" ]; then rm -rf "$work/old"
  elif ! rmdir "$work/old" 2>/dev/null; then
    mkdir -p "$work/kept" && mv "$work/old" "$work/kept/$(date -u +%Y%m%dT%H%M%SZ)" || return
    log "the earlier database stays in $work/kept"
  fi
  flush "$work"
}

# pg_basebackup skips names that begin with pgsql_tmp, so no clone contains \`work\`. Takes \`redundant\` or \`keep\`.
clone() {
  set_phase cloning
  { mkdir -p "$work" && rm -rf "$work/partial" "$work/old-is-redundant"; } 2>"$dir/errors" || return
  size=$(($(du -sk "$PGDATA" | awk '{ print $1 }') - $(du -sk "$work" "$PGDATA/pg_wal" 2>/dev/null | awk '{ sum += $1 } END { print sum + 0 }')))
  if [ "$size" -gt "$(df -Pk "$PGDATA" | awk 'END { print $4 }')" ]; then
    [ "$1" = redundant ] || { echo "its disk lacks $((size / 1024)) MB beside the files that it must keep" >"$dir/errors"; return 1; }
    rm -f "$PGDATA/PG_VERSION" && flush "$PGDATA" && move_files "$PGDATA" "$work/partial" && rm -rf "$work/partial" || return
  fi
  log 'copying the database from the primary'
  run env "PGPASSFILE=$dir/pgpass" pg_basebackup -w -d "$upstream" -D "$work/partial" -X stream -c fast --no-manifest 2>"$dir/errors" ||
    { rm -rf "$work/partial"; return 1; }
  {
    : >"$work/partial/standby.signal" && { [ "$1" = keep ] || : >"$work/old-is-redundant"; } &&
      flush "$work/partial" "$work" && mv "$work/partial" "$work/cloned" && flush "$work" && install_clone && chmod 700 "$PGDATA"
  } 2>"$dir/errors"
}

# Turns an empty directory, an old copy or a former primary into a standby.
rejoin() {
  identity=$(ask_primary IDENTIFY_SYSTEM) || return
  { [ "$files" = primary ] && is_of_pair; } || { clone keep; return; }
  case $(compare_with_primary $identity) in
    nothing) log 'the primary has all that this server wrote' && : >"$PGDATA/standby.signal" && flush "$PGDATA" ;;
    no-commits) log 'the primary has all that this server committed' && clone redundant ;;
    commits) clone keep ;;
    *) return 1 ;;
  esac
}

# Clones again if the primary answers, but this standby has made no progress for a while.
check_progress() {
  read -r _ _ streams replayed _ <"$dir/server"
  [ "$replayed" = "$last_replayed" ] && stalled=$((stalled + 1)) || stalled=0
  last_replayed=$replayed
  [ "$streams" != t ] || fault ''
  [ $stalled -ge 15 ] && [ "$streams" = f ] && [ "$sync" = off ] && [ -n "$upstream" ] || return 0
  stalled=0
  identity=$(ask_primary IDENTIFY_SYSTEM) && retained=$(ask_primary 'SHOW wal_keep_size') || return
  set -- $identity
  # The primary may only just have returned.
  nap 3
  [ "$(sql -c "select pg_last_wal_replay_lsn() = '$replayed' and not exists(select from pg_stat_wal_receiver where status = 'streaming')")" = t ] || return 0
  read_order
  [ "\${order%% *}" = "$epoch" ] || return 0
  is_behind=$(sql -c "select '$3'::pg_lsn - '$replayed' > pg_size_bytes('$retained')")
  [ "$is_behind" = t ] && [ "$(control 'Database system identifier')" = "$1" ] && old=redundant || old=keep
  stop_server INT
  clone $old
}

be_standby() {
  : >"$dir/excused"
  [ "\${upstream_major:-$major}" = "$major" ] || refuse_version "$upstream_major"
  # A shutdown checkpoint would be a record that the new primary lacks.
  if [ "$files" = primary ]; then stop_server QUIT; fi
  if [ "$files" != standby ] || { [ -z "$child" ] && ! is_of_pair; }; then
    [ -n "$upstream" ] && [ "$sync" = off ] || return
    rejoin || { fault "it cannot copy the database: $(last_error)"; set_phase waiting; nap 2; return; }
    fault ''
    read_files
  fi
  [ -n "$child" ] || start_server "$@"
  read_pid_file || return
  [ "$phase" = standby ] || set_phase standby
  check_progress || fault "it cannot follow the primary: $(last_error)"
}

# --- The container's first process.

refuse_version() {
  log "the database has PostgreSQL $1, but the image has $major. To upgrade, remove the label skep.standby first"
  stop_server INT
  exit 1
}

obey() {
  read_order
  [ -n "$order" ] || return
  read -r epoch role sync pair address upstream_port new_password upstream_major <<END
$order
END
  for file in "$dir/order.$boot".*; do [ "\${file##*.}" -ge $((epoch - 1)) ] || rm -f "$file"; done
  if [ "$role" != standby ]; then upstream='' upstream_password=''
  elif [ -n "$address" ]; then
    upstream="host=$address port=$upstream_port user=$name connect_timeout=3 keepalives_idle=5 keepalives_interval=2 keepalives_count=3"
    upstream_password=$new_password
  fi
  configure || { fault "it cannot write to $dir"; return; }
  [ -n "$child" ] || install_clone 2>"$dir/errors" || { fault "it cannot install its copy: $(last_error)"; return; }
  read_files
  if [ "$role" = standby ]; then be_standby "$@"; else be_primary "$@"; fi
}

supervise() {
  [ -n "\${PGDATA:-}" ] || { log 'the variable PGDATA must name the data directory'; exit 1; }
  for program in postgres psql pg_basebackup pg_controldata pg_waldump awk sed; do
    command -v $program >/dev/null || { log "the image has no $program in its PATH"; exit 1; }
  done
  major=$(postgres -V | sed 's/^[^0-9]*\\([0-9]*\\).*/\\1/')
  child='' prover='' phase='' login='' upstream='' upstream_password='' last_replayed='' stalled=0
  if [ -s "$PGDATA/PG_VERSION" ] && read -r stored <"$PGDATA/PG_VERSION" && [ "$stored" != "$major" ]; then refuse_version "$stored"; fi

  superuser=\${POSTGRES_USER:-postgres} superuser_password=\${POSTGRES_PASSWORD:-}
  [ -z "\${POSTGRES_USER_FILE:-}" ] || superuser=$(cat "$POSTGRES_USER_FILE")
  [ -z "\${POSTGRES_PASSWORD_FILE:-}" ] || superuser_password=$(cat "$POSTGRES_PASSWORD_FILE")
  # It would win over the standby's password file.
  unset PGPASSWORD
  [ "$(id -u)" = 0 ] && server_passfile=$dir/pgpass.server || server_passfile=$dir/pgpass

  trap shut_down INT TERM QUIT
  trap 'woken=1' USR1
  trap 'configured=' HUP
  rm -rf "$dir" "$PGDATA/postmaster.pid" && mkdir -m 755 "$dir" && echo $$ >"$dir/pid" || exit
  (umask 077 && : >"$dir/state" && : >"$dir/server" && : >"$dir/fault") || exit
  install_clone
  forget_orders
  monitor &

  while :; do
    woken=''
    obey "$@"
    if [ -n "$child" ] && ! kill -0 "$child" 2>/dev/null; then
      set_phase stopped
      wait "$child"
      exit
    fi
    [ -n "$woken" ] || if [ "$phase" = starting ]; then nap 0.1; else nap 1; fi
  done
}

unset SKEP_STANDBY_SCRIPT
"$@"
`
