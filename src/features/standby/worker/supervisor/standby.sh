# Runs the standby.

# Turns an empty directory, an old copy or a former primary into a standby.
rejoin() {
  identity=$(ask_primary IDENTIFY_SYSTEM) || return
  written=commits
  if [ "$files" = primary ] && is_of_pair; then
    # shellcheck disable=SC2086 # The identity is several words.
    written=$(compare_with_primary $identity)
  fi
  case $written in
    nothing)
      log 'the primary has all that this server wrote'
      # Nobody reads the slots of a former primary, so they would keep its log forever.
      rm -rf "$PGDATA"/pg_replslot/* && : >"$PGDATA/standby.signal" && flush "$PGDATA"
      ;;
    no-commits) log 'the primary has all that this server committed' && clone redundant ;;
    commits) clone keep ;;
    *) return 1 ;;
  esac
}

# Clones again if the primary answers, but this standby has made no progress for a while.
check_progress() {
  read -r _ _ streams replayed _ <"$dir/server"
  if [ "$replayed" = "$last_replayed" ]; then stalled=$((stalled + 1)); else stalled=0; fi
  last_replayed=$replayed
  if [ "$streams" = t ]; then
    fault ''
    crashes=0
  fi
  [ $stalled -ge 15 ] && [ "$streams" = f ] && may_clone || return 0
  stalled=0
  identity=$(ask_primary IDENTIFY_SYSTEM) && retained=$(ask_primary 'SHOW wal_keep_size') || return
  read -r system_id _ position _ <<END
$identity
END
  # The primary may only just have returned.
  nap 3
  is_stuck="pg_last_wal_replay_lsn() = '$replayed' and not exists(select from pg_stat_wal_receiver where status = 'streaming')"
  [ "$(sql -c "select $is_stuck")" = t ] && is_order_current || return 0
  is_behind=$(sql -c "select '$position'::pg_lsn - '$replayed' > pg_size_bytes('$retained')")
  stop_server INT
  if [ "$is_behind" = t ] && [ "$(control 'Database system identifier')" = "$system_id" ]; then
    clone redundant
  else
    clone keep
  fi
}

# Stops the server if a setting from the primary needs that. The next pass starts it again.
apply_new_settings() {
  [ -n "$has_new_settings" ] || return 0
  has_new_settings=''
  # A value that the command overrides also counts as pending, although no restart would apply it.
  [ "$(sql -c "select bool_or(pending_restart) from pg_settings where source <> 'command line'")" = t ] || return 0
  log 'restarting the standby for its new settings'
  stop_server INT
}

# The primary's limits reach the standby through the log. Higher ones would stop its replay.
apply_new_limits() {
  [ "$(control '.* setting')" != "$primary_limits" ] || return 0
  primary_limits=$(control '.* setting')
  [ "$(list_raised_limits "$@")" != "$limits" ] || return 0
  log "restarting the standby for the primary's new limits"
  stop_server INT
}

lacks_settings() {
  [ -n "$upstream_settings" ] && [ "$upstream_settings" != "$checksum" ]
}

follow_settings() {
  if may_have_new_settings; then
    keep_access_rules 2>"$dir/errors" || return
    read_checksum
  fi
  if lacks_settings; then
    fetch_settings || return
    has_new_settings=1 settings_age=0
  fi
  # A restart ends the sync for a moment. That must not happen while the primary stops, just after a change.
  [ "$settings_age" -lt 10 ] || apply_new_settings
  [ $((passes % 5)) != 0 ] || [ -z "$child" ] || apply_new_limits "$@"
}

# A server that has accepted its settings has failed in its replay, which a new clone mends.
survives_exit() {
  [ "$role" = standby ] && [ -e "$PGDATA/postmaster.opts" ] || return
  child=''
  set_phase waiting
  if has_room 64; then
    crashes=$((crashes + 1))
    [ $crashes -lt 3 ] || fault 'its server keeps ending during the replay'
  else
    fault 'its disk is full'
  fi
  nap 2
  return 0
}

needs_clone() {
  [ "$files" != standby ] || ! is_of_pair
}

be_standby() {
  : >"$dir/excused"
  switch_cost=''
  [ "${upstream_major:-$major}" = "$major" ] || refuse_version "$upstream_major"
  [ "$sync" != on ] || is_fresh_clone='' clone_pause=4
  # A shutdown checkpoint would be a record that the new primary lacks.
  if needs_clone; then stop_server QUIT; fi

  if { needs_clone || { [ -z "$child" ] && [ "$crashes" -ge 3 ]; }; } && may_clone; then
    if rejoin; then
      fault ''
    else
      fault "it cannot copy the database: $(last_error)"
      set_phase waiting
      nap 2
    fi
    read_files
  fi
  ! needs_clone || return
  if [ -z "$child" ]; then
    # The server may refuse to start with a setting that the user has since corrected on the primary.
    read_checksum
    if lacks_settings; then fetch_settings; fi
    start_server "$@"
  fi
  read_pid_file || return
  [ "$phase" = standby ] || set_phase standby

  check_progress || fault "it cannot follow the primary: $(last_error)"
  [ -z "$child" ] || follow_settings "$@" || fault "it cannot copy the primary's settings: $(last_error)"
}
