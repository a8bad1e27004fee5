# Starts and stops PostgreSQL. Functions that take "$@" get the container's command.

# An earlier restore or standby may have left these in the user's files. Each could end or delay the replay.
replay_options='-c hot_standby=on -c recovery_target= -c recovery_target_lsn= -c recovery_target_name=
  -c recovery_target_time= -c recovery_target_xid= -c recovery_target_timeline=latest -c recovery_min_apply_delay=0
  -c restore_command= -c archive_cleanup_command= -c recovery_end_command= -c primary_slot_name='

control() { LC_ALL=C pg_controldata "$PGDATA" 2>/dev/null | sed -n "s/^$1: *//p"; }

# Takes a setting's name and "$@". Prints the value with which the server would start.
read_setting() {
  setting=$1
  shift $((SKEP_COMMAND_WORDS + 1))
  postgres -C "$setting" "$@" -c "config_file=$dir/postgresql.conf" 2>/dev/null
}

# A standby refuses to run with lower limits than its primary had.
list_raised_limits() {
  for limit in max_connections:max_connections max_worker_processes:max_worker_processes \
    max_wal_senders:max_wal_senders max_prepared_transactions:max_prepared_xacts \
    max_locks_per_transaction:max_locks_per_xact; do
    needed=$(control "${limit#*:} setting")
    value=$(read_setting "${limit%:*}" "$@") || continue
    [ "$value" -ge "$needed" ] || echo "-c ${limit%:*}=$needed"
  done
}

# A clone needs two connections, and the stream a third.
list_replication_options() {
  [ "$(read_setting wal_level "$@")" != minimal ] || echo '-c wal_level=replica'
  senders=$(read_setting max_wal_senders "$@") || return 0
  [ "$senders" -ge 3 ] || echo '-c max_wal_senders=10'
}

# Sets `user_hba` and `server_hba`.
locate_access_rules() {
  user_hba=$(read_setting hba_file "$@") || user_hba=$PGDATA/pg_hba.conf
  server_hba=$user_hba
  if [ -e "$user_hba" ] && [ ! -w "$user_hba" ]; then server_hba=$dir/pg_hba.conf; fi
}

start_server() {
  mkdir -p "$PGDATA"
  drop_own_settings "$PGDATA/postgresql.auto.conf"
  options=$(list_replication_options "$@") limits=''
  if [ "$files" = standby ]; then
    # shellcheck disable=SC2086 # The options are several words.
    limits=$(list_raised_limits "$@" $options)
    options="$options $replay_options $limits"
    primary_limits=$(control '.* setting')
  fi
  locate_access_rules "$@"
  [ ! -e "$user_hba" ] || keep_access_rules
  [ "$server_hba" = "$user_hba" ] || options="$options -c hba_file=$server_hba"

  # The server writes postmaster.opts once it has accepted its settings.
  rm -f "$PGDATA/postmaster.pid" "$PGDATA/postmaster.opts" "$dir/settings-read"
  publish server ''
  set_phase starting
  # shellcheck disable=SC2086
  "$@" $options -c "config_file=$dir/postgresql.conf" &
  child=$! stalled=0 has_new_settings=''
}

# Takes INT for a fast shutdown, or QUIT for an immediate one. Neither acknowledges a commit that waits.
stop_server() {
  [ -n "$child" ] || return 0
  login=''
  set_phase stopping
  while is_running "$child"; do
    read_pid_file
    if [ -n "$postmaster" ]; then signal "$1" "$postmaster"; else signal TERM "$child"; fi
    nap 0.05
  done
  wait "$child"
  child=''
  set_phase waiting
}

# Ends the container, because no order can make it work.
refuse() {
  log "$1"
  stop_server INT
  exit 1
}

refuse_version() {
  refuse "the database has PostgreSQL $1, but the image has $major. To upgrade, remove the label skep.standby first"
}

# A server that takes connections has a pid file in its data directory.
refuse_other_directory() {
  [ ! -e "$PGDATA/postmaster.pid" ] && pg_isready -q -h 127.0.0.1 && [ ! -e "$PGDATA/postmaster.pid" ] || return 0
  refuse "the server does not use $PGDATA: set the variable PGDATA to its data directory"
}
