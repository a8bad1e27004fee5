# The container's first process. It runs PostgreSQL in the role that its newest order names.

obey() {
  read_order
  [ -n "$order" ] || return
  read -r epoch role sync pair address upstream_port new_password upstream_major upstream_settings <<END
$order
END
  for file in "$dir/order.$boot".*; do
    [ "${file##*.}" -ge $((epoch - 1)) ] || rm -f "$file"
  done
  if [ "$role" != standby ]; then
    upstream='' upstream_password=''
  elif [ -n "$address" ]; then
    # The cause of a failed clone may have ended with the primary's last run.
    [ "$new_password" = "$upstream_password" ] || next_clone_pass=0
    upstream="host=$address port=$upstream_port user=$standby_role connect_timeout=3"
    upstream="$upstream keepalives_idle=5 keepalives_interval=2 keepalives_count=3"
    upstream_password=$new_password
  fi

  if ! configure; then
    fault "it cannot write to $dir"
  elif [ -z "$child" ] && ! install_clone 2>"$dir/errors"; then
    fault "it cannot install its copy: $(last_error)"
  else
    read_files
    if [ "$role" = standby ]; then be_standby "$@"; else be_primary "$@"; fi
  fi
}

prepare_switch() {
  offer_settings
  find_switch_cost
  publish_facts
  # The standby needs a moment to fetch a change of the settings.
  [ "$sync" != on ] || [ "$settings_age" -gt 5 ] || nap 3
  # Clients can still write during this checkpoint, and the shutdown's own one is then short.
  sql -c checkpoint
}

shut_down() {
  trap '' INT TERM QUIT
  naps=0
  if [ "$phase" = primary ]; then
    prepare_switch
    [ "$sync" != on ] || naps=20
    [ -z "$switch_cost" ] || naps=$((naps / 4))
  fi
  stop_server INT
  set_phase stopped
  # Until the switch, nodes send connections here. They get a refusal at once, but would hang without the container.
  while [ $((naps -= 1)) -ge 0 ] && is_order_current; do nap 0.1; done
  exit 0
}

check_image() {
  [ -n "${PGDATA:-}" ] || refuse 'the variable PGDATA must name the data directory'
  for program in postgres psql pg_basebackup pg_controldata pg_isready pg_waldump awk base64 md5sum sed stat tar; do
    command -v $program >/dev/null || refuse "the image has no $program in its PATH"
  done
  major=$(postgres -V | sed 's/^[^0-9]*\([0-9]*\).*/\1/')
  if [ -s "$PGDATA/PG_VERSION" ] && read -r stored <"$PGDATA/PG_VERSION" && [ "$stored" != "$major" ]; then
    refuse_version "$stored"
  fi
}

supervise() {
  child='' phase='' role='' passes=0
  login='' prover='' admitted='' switch_cost=''
  checksum='' offered='' settings_age=100 limits='' has_new_settings=''
  upstream='' upstream_password='' last_replayed='' stalled=0
  crashes=0 is_fresh_clone='' clone_pause=4 next_clone_pass=0
  check_image
  # An older server would refuse the login for this option.
  [ "$major" -lt 14 ] || session_options="$session_options -c idle_session_timeout=0"
  # It would win over the standby's password file.
  unset PGPASSWORD

  trap shut_down INT TERM QUIT
  trap 'woken=1' USR1
  trap 'configured=' HUP
  rm -rf "$dir" "$PGDATA/postmaster.pid" && mkdir -m 755 "$dir" && echo $$ >"$dir/pid" || exit
  for file in state server facts disk fault refusal; do
    (umask 077 && : >"$dir/$file") || exit
  done
  install_clone
  find_switch_cost
  publish_facts
  forget_orders
  beat_forever &

  while :; do
    woken='' passes=$((passes + 1)) settings_age=$((settings_age + 1))
    obey "$@"
    publish_facts
    if [ -n "$child" ] && ! is_running "$child"; then
      wait "$child"
      exit_code=$?
      if ! survives_exit; then
        set_phase stopped
        exit $exit_code
      fi
    fi
    [ -n "$woken" ] || if [ "$phase" = starting ]; then nap 0.1; else nap 1; fi
  done
}

unset SKEP_STANDBY_SCRIPT
"$@"
