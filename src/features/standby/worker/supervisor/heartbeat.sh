# Proves all the time that the server takes logins and commits. `../heartbeat.ts` reads the rows.

roles_digest="(select coalesce(md5(string_agg(a::text, '' order by rolname)), 'none') from pg_authid a
  where rolname in ('$standby_role', '$supervisor_role'))"

# The commit is local, so that it tests this disk alone. The rows then show whether the standby replays it.
commit_heartbeat="begin;
set local synchronous_commit = local;
select pg_logical_emit_message(true, 'skep', '') is null from (values (1)) one where not pg_is_in_recovery() \\g /dev/null
commit;
select case when pg_is_in_recovery() then '0/0' else pg_current_wal_flush_lsn() end as beat \\gset"

prepare_row="prepare report as select extract(epoch from clock_timestamp()), pg_is_in_recovery(),
  exists(select from pg_stat_wal_receiver where status = 'streaming') or
    exists(select from pg_stat_replication where application_name = '$standby_role' and state = 'streaming'),
  coalesce(case when pg_is_in_recovery() then pg_last_wal_replay_lsn() else (select max(replay_lsn)
    from pg_stat_replication where application_name = '$standby_role' and sync_state = 'sync') end, '0/0'),
  $is_durable,
  current_setting('synchronous_standby_names') = '$standby_role',
  case when pg_is_in_recovery() then coalesce(pg_last_wal_receive_lsn(), '0/0') else :'beat' end,
  case when pg_is_in_recovery() then pg_is_wal_replay_paused() else false end,
  $roles_digest,
  (select regexp_replace(coalesce('role ' || rolname, 'database ' || datname, 'all roles'), '[^\\w -]', '?', 'g')
    from pg_db_role_setting left join pg_roles r on r.oid = setrole left join pg_database d on d.oid = setdatabase
    where array_to_string(setconfig, ' ') ~* '(^| )synchronous_commit=(off|local|remote_write|false|no|0)( |\$)'
    order by 1 limit 1);"

# A session is short, because DROP DATABASE waits only five seconds for other sessions to end.
print_session() {
  printf '%s\n' "$commit_heartbeat" "$prepare_row"
  for _ in 1 2 3 4 5; do
    echo 'execute report;'
    sleep 0.5
  done
}

publish_rows() {
  while read -r pulse in_recovery streams position durable has_name rest; do
    publish server "$pulse $in_recovery $streams $position $durable $has_name $rest"
    publish refusal ''
    # Commits wait, and the leader lets them go on only after another heartbeat.
    [ "$in_recovery $streams $has_name" != 'f f t' ] || break
  done
}

# Takes a number of megabytes. Root's reserve does not count, because the server cannot use it.
has_room() {
  read -r blocks block_bytes inodes free_inodes <<END
$(stat -f -c '%a %S %c %d' "$PGDATA")
END
  [ $((blocks * block_bytes >> 20)) -ge "$1" ] && { [ "$inodes" = 0 ] || [ "$free_inodes" -gt 0 ]; }
}

# A server that refuses the login, for example because clients have all connections, still lives.
note_refusal() {
  pg_isready -q -h "${socket:-127.0.0.1}" -p "$port" -U "$supervisor_role" -d postgres || return 0
  publish refusal "it cannot log in as a superuser, so check POSTGRES_USER and POSTGRES_PASSWORD: $(last_error)"
  publish server "$(date +%s) refused"
  sleep 1
}

beat_forever() {
  # A login that hangs must not look like a refused one.
  errors=$dir/heartbeat-errors connect_seconds=0
  while :; do
    if read_pid_file; then
      if has_room 1; then publish disk ok; else publish disk full; fi
      print_session | { sql; echo $? >"$dir/outcome"; } | publish_rows
      read -r outcome <"$dir/outcome"
      [ "$outcome" != 2 ] || note_refusal
      [ "$outcome" = 0 ] || sleep 0.1
    else
      publish disk ''
      sleep 0.1
    fi
  done
}
