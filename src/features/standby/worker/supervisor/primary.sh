# Runs the primary. Behaviour: patroni/postgresql/sync.py; PostgreSQL's src/backend/replication/syncrep.c.

# Each clone inherits this mark. Between two marks, a restore may have rewritten the history within one timeline.
is_of_pair() { [ -s "$PGDATA/skep.pair" ] && read -r mark <"$PGDATA/skep.pair" && [ "$mark" = "$pair" ]; }

# If the swarm's state goes back, this file tells the leader which replica was the primary last.
# It is written in place, because a full disk must not stop a start.
note_reign() {
  echo "$pair.$epoch" 1<>"$PGDATA/skep.reign" && flush "$PGDATA/skep.reign" "$PGDATA"
}

# The standby's password is new with each start. Only the leader's memory and the standby get it.
create_roles() {
  [ -s "$PGDATA/skep.login" ] || { new_token && echo; } | replace_file "$PGDATA/skep.login" 2>"$dir/errors" || return
  read -r own_password <"$PGDATA/skep.login"
  sql <<END
set synchronous_commit = local;
select 'create role ' || name from unnest(array['$standby_role', '$supervisor_role']) name
  where name not in (select rolname from pg_roles) \\gexec
alter role $supervisor_role superuser login valid until 'infinity' password '$own_password';
alter role $standby_role superuser login replication valid until 'infinity' password '$password';
select $roles_digest;
END
}

# Runs again whenever the user's work has changed what it sets up, as the restore of a dump does.
admit_standby() {
  is_of_pair || echo "$pair" | replace_file "$PGDATA/skep.pair" 2>"$dir/errors" || return
  if may_have_new_settings || [ -z "$login" ]; then
    keep_access_rules 2>"$dir/errors" || return
    [ -z "$login" ] || offer_settings 2>"$dir/errors" || return
  fi
  read -r _ _ _ _ _ _ _ _ roles _ <"$dir/server"
  if [ -z "$login" ] || [ "${roles:-$admitted}" != "$admitted" ] || [ ! -s "$PGDATA/skep.login" ]; then
    [ -n "$login" ] || password=$(new_token)
    admitted=$(create_roles) && offer_settings 2>"$dir/errors" || return
  fi
  login="$port $password $major"
  set_phase primary
}

# Commits wait only once the checkpointer has read the setting, and a finished checkpoint shows that it has.
# The standby must then replay all that was flushed by that time.
prove_sync() {
  errors=$dir/proof-errors
  waits="current_setting('synchronous_standby_names') = '$standby_role' and $is_durable"
  [ "$(sql -c "select $waits")" = t ] || return
  flushed=$(sql -c checkpoint -c 'select pg_current_wal_flush_lsn()') || return
  has_replayed="select bool_or(replay_lsn >= '$flushed') from pg_stat_replication where application_name = '$standby_role'"
  until [ "$(sql -c "$has_replayed")" = t ]; do
    is_order_current || return
    sleep 0.2
  done
  publish proven "$epoch"
}

# A signal needs no login. PostgreSQL then replays all that it has received, even if its replay was paused.
promote() {
  note_reign
  # A query may hold the replay up.
  sql -c "select pg_terminate_backend(pid) from pg_stat_activity
    where backend_type = 'client backend' and application_name <> 'skep'" >/dev/null
  : >"$PGDATA/promote" && signal USR1 "$postmaster" || return
  until [ "$(control 'Database cluster state')" = 'in production' ]; do
    is_running "$child" || return
    nap 0.02
  done
}

# Sets `switch_cost` to what the standby does not get: replication slots, or the rows of unlogged tables.
find_switch_cost() {
  switch_cost=''
  for slot in "$PGDATA"/pg_replslot/*; do
    case ${slot##*/} in '*' | pg_basebackup_*) ;; *) switch_cost=slots ;; esac
  done
  set -- "$PGDATA"/base/*/*_init
  [ ! -e "$1" ] || switch_cost=${switch_cost:+$switch_cost,}unlogged
}

# A leader would have told this server to go on alone. So the other one may be the primary, and reads here are stale.
stop_if_lonely() {
  read -r _ _ streams _ <"$dir/server"
  if [ "$sync" = off ] || [ "$streams" = t ]; then
    lonely=0
  elif [ "$streams" = f ] || [ "$lonely" -gt 0 ]; then
    lonely=$((lonely + 1))
  fi
  [ "$lonely" -ge 20 ] || return 0
  log 'stopping PostgreSQL, because neither the standby nor the leader answers'
  : >"$dir/excused"
  stop_server INT
  forget_orders
}

start_primary() {
  case $role:$files in
    *:primary | promote:standby) ;;
    create:empty) rm -rf "$work/partial" && rmdir "$work" 2>/dev/null ;;
    *)
      fault "its volume has no primary's files"
      return 1
      ;;
  esac
  fault ''
  start_server "$@"
}

be_primary() {
  [ "$phase" != standby ] || apply_new_settings
  [ -n "$child" ] || start_primary "$@" || return
  if ! read_pid_file; then
    [ "$phase" != starting ] || refuse_other_directory
    return
  fi
  if [ "$phase" != primary ]; then
    read_files
    case $role:$files in
      promote:standby) promote || return ;;
      *:primary) note_reign ;;
      *) return ;;
    esac
    set_phase primary
    rm -f "$dir/excused"
    offered='' limits='' is_fresh_clone=''
  fi

  if admit_standby; then
    fault "$(describe_tablespace)"
  else
    fault "it cannot admit the standby: $(last_error)"
  fi
  [ $((passes % 5)) != 0 ] || find_switch_cost

  read -r proven <"$dir/proven"
  if [ "$sync" = starting ] && [ "$proven" != "$epoch" ] && ! is_running "$prover"; then
    prove_sync &
    prover=$!
  fi
  stop_if_lonely
}
