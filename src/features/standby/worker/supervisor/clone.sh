# Replaces this replica's files with a clone of the primary's, and keeps the old ones if the primary may lack commits.

ask_primary() {
  LC_ALL=C PGPASSFILE=$dir/pgpass psql -XAtqw -F ' ' -d "$upstream replication=true" -c "$1" 2>"$dir/errors"
}

ask_primary_sql() {
  for database in postgres template1; do
    LC_ALL=C PGPASSFILE=$dir/pgpass PGOPTIONS=$session_options \
      psql -XAtqw -d "$upstream dbname=$database" -c "$1" 2>"$dir/errors" && return
  done
}

to_number() { echo $(((0x${1%/*} << 32) + 0x${1#*/})); }
dump_wal() { LC_ALL=C pg_waldump -p "$PGDATA/pg_wal" -t "$timeline" "$@" 2>/dev/null; }

# Reads the output of pg_waldump, and takes what to print if that is empty. A heartbeat is no client's commit.
find_commits() {
  awk -v found="$1" '
    !/^rmgr: / { next }
    { found = "no-commits"; tx = $0; sub(/.*tx: */, "", tx); sub(/,.*/, "", tx) }
    /^rmgr: LogicalMessage .*(prefix "skep"|size 0 bytes)/ && !(tx in is_beat) { is_beat[tx] = 1; next }
    /^rmgr: Transaction .* desc: (COMMIT|PREPARE)/ && !is_beat[tx] { found = "commits"; exit }
    { is_beat[tx] = 0 }
    END { print found }'
}

# Takes the primary's system ID and timeline. Prints what a former primary has written that the primary lacks: nothing,
# no-commits, or perhaps commits.
compare_with_primary() {
  timeline=0
  for segment in "$PGDATA"/pg_wal/????????????????????????; do
    [ ! -e "$segment" ] || timeline=$((0x$(printf %.8s "${segment##*/}")))
  done
  if [ "$(control 'Database system identifier')" != "$1" ] || [ "$2" -le "$timeline" ]; then
    echo commits
    return
  fi
  history=$(ask_primary "TIMELINE_HISTORY $2") || return
  fork=$(echo "${history#* }" | awk -v timeline="$timeline" '$1 == timeline { print $2 }')
  checkpoint=$(control 'Latest checkpoint location')
  if [ -z "$fork" ] || [ -z "$(dump_wal -s "$checkpoint" -n 1)" ]; then
    echo commits
  elif [ "$(to_number "$checkpoint")" -lt "$(to_number "$fork")" ]; then
    dump_wal -s "$fork" | find_commits nothing
  else
    # After a checkpoint beyond the fork, an empty answer only means that the log of that time is gone.
    dump_wal -s "$fork" | find_commits commits
  fi
}

move_files() {
  mkdir -p "$2" || return
  for file in "$1"/* "$1"/.[!.]*; do
    case ${file##*/} in pgsql_tmp.skep | lost+found) continue ;; esac
    { [ ! -e "$file" ] && [ ! -L "$file" ]; } || mv "$file" "$2/" || return
  done
  flush "$1" "$2"
}

# Puts a finished clone in place of the old files. After a power cut, the names in `work` say where to go on.
install_clone() {
  if [ -d "$work/cloned" ]; then
    move_files "$PGDATA" "$work/old" && mv "$work/cloned" "$work/installing" && flush "$work" || return
  fi
  if [ -d "$work/installing" ]; then
    move_files "$work/installing" "$PGDATA" && rmdir "$work/installing" || return
  fi
  [ -d "$work/old" ] || return 0
  if [ -e "$work/old-is-redundant" ]; then
    rm -rf "$work/old"
  elif ! rmdir "$work/old" 2>/dev/null; then
    mkdir -p "$work/kept" && mv "$work/old" "$work/kept/$(date -u +%Y%m%dT%H%M%SZ)" || return
    log "the earlier database stays in $work/kept"
  fi
  flush "$work"
}

# Takes `redundant` or `keep`. Deletes redundant files first, if the disk has no room for both.
make_room() {
  all=$(du -sk "$PGDATA" | awk '{ print $1 }')
  apart=$(du -sk "$work" "$PGDATA/pg_wal" 2>/dev/null | awk '{ sum += $1 } END { print sum + 0 }')
  [ $((all - apart)) -gt "$(df -Pk "$PGDATA" | awk 'END { print $4 }')" ] || return 0
  if [ "$1" = keep ]; then
    echo "its disk lacks $(((all - apart) / 1024)) MB beside the files that it must keep" >&2
    return 1
  fi
  rm -f "$PGDATA/PG_VERSION" && flush "$PGDATA" && move_files "$PGDATA" "$work/partial" && rm -rf "$work/partial"
}

# Each clone loads the primary, so the pause before the next one doubles until one has come into sync.
may_clone() {
  [ -n "$upstream" ] && [ "$sync" = off ] && [ "$passes" -ge "$next_clone_pass" ]
}

# Takes `redundant` or `keep`.
clone() {
  old=$1
  # An earlier clone that has never been in sync has nothing of its own.
  if [ -n "$is_fresh_clone" ] && is_of_pair; then old=redundant; fi
  # pg_basebackup would write a tablespace outside the volume.
  if [ "$(ask_primary_sql "select bool_or(pg_tablespace_location(oid) like '/%') from pg_tablespace")" = t ]; then
    echo 'the primary has a tablespace' >"$dir/errors"
    return 1
  fi
  set_phase cloning
  { mkdir -p "$work" && rm -rf "$work/partial" "$work/old-is-redundant" && make_room "$old"; } 2>"$dir/errors" || return

  log 'copying the database from the primary'
  next_clone_pass=$((passes + clone_pause))
  [ "$clone_pause" -ge 300 ] || clone_pause=$((clone_pause * 2))
  if ! run env LC_ALL=C "PGPASSFILE=$dir/pgpass" \
    pg_basebackup -w -d "$upstream" -D "$work/partial" -X stream -c fast --no-manifest 2>"$dir/errors"; then
    rm -rf "$work/partial"
    return 1
  fi
  {
    : >"$work/partial/standby.signal" || return
    [ "$old" = keep ] || : >"$work/old-is-redundant" || return
    flush "$work/partial" "$work" && mv "$work/partial" "$work/cloned" && flush "$work" || return
    install_clone && chmod 700 "$PGDATA" || return
  } 2>"$dir/errors"
  is_fresh_clone=1 crashes=0
}
