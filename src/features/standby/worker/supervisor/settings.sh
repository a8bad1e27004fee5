# Adds Skep's settings to the user's, and keeps the user's the same on both replicas.

# ALTER SYSTEM outranks Skep's file. The database may have these from a time as another primary or standby.
own_settings='^[[:space:]]*(primary_conninfo|synchronous_standby_names)[[:space:]=]'
rule_mark='# skep.standby'
access_rules="local all $supervisor_role scram-sha-256 $rule_mark
host all $supervisor_role 127.0.0.1/32 scram-sha-256 $rule_mark
host all $supervisor_role all reject $rule_mark
host all,replication $standby_role all scram-sha-256 $rule_mark"

reload() {
  read_pid_file
  [ -n "$postmaster" ] && signal HUP "$postmaster"
}

# Skep's settings stay outside the data directory, so that no clone, backup or later plain server inherits them.
configure() {
  names=$standby_role conninfo=''
  if [ "$role" = standby ]; then
    # A former primary must keep the name until it has stopped. Clearing it would acknowledge all commits that wait.
    [ "$phase" != standby ] || names=''
    [ -z "$upstream" ] || conninfo="$upstream application_name=$standby_role options=-cwal_sender_timeout=4s"
  elif [ "$sync" = off ]; then
    names=''
  fi
  [ "$names $conninfo $upstream_password" != "$configured" ] || return 0

  (umask 077 && echo "*:*:*:$standby_role:$upstream_password" >"$dir/pgpass") || return
  passfile=$dir/pgpass
  if [ "$(id -u)" = 0 ]; then
    passfile=$dir/pgpass.server
    cp -p "$dir/pgpass" "$passfile" && chown postgres "$passfile" || return
  fi
  cat >"$dir/new.conf" <<END || return
wal_keep_size = '1GB'
include_if_exists '${SKEP_USER_CONFIG:-$PGDATA/postgresql.conf}'
wal_receiver_timeout = '3s'
wal_retrieve_retry_interval = '1s'
synchronous_standby_names = '$names'
primary_conninfo = '${conninfo:+$conninfo passfile=$passfile}'
END
  chmod 644 "$dir/new.conf" && mv "$dir/new.conf" "$dir/postgresql.conf" || return
  # A server that has no pid file yet may have read the old file, so the next pass signals it.
  [ -z "$child" ] || reload || return 0
  configured="$names $conninfo $upstream_password"
}

drop_own_settings() {
  grep -Eiqs "$own_settings" "$1" || return 0
  log "removing primary_conninfo and synchronous_standby_names from $1"
  grep -Eiv "$own_settings" "$1" | replace_file "$1"
}

print_access_rules() {
  printf '%s\n' "$access_rules"
  grep -v "$rule_mark\$" "$user_hba"
}

# The first rule that matches decides, so Skep's come first. `server_hba` is a copy if the user's file is read-only.
keep_access_rules() {
  rules=$(print_access_rules)
  [ "$rules" != "$(cat "$server_hba" 2>/dev/null)" ] || return 0
  if [ "${server_hba#"$PGDATA"/}" != "$server_hba" ]; then
    printf '%s\n' "$rules" | replace_file "$server_hba" || return
  else
    # A mounted file cannot be replaced.
    printf '%s\n' "$rules" >"$server_hba" || return
  fi
  [ -z "$child" ] || reload
}

setting_files='*.conf *.crt *.crl *.key *.pem conf.d/*.conf */*.crt */*.crl */*.key */*.pem skep.login'

# Succeeds if a file may have changed since the last success. Reading them all in each pass would cost several processes.
may_have_new_settings() {
  is_new=''
  [ $((passes % 30)) != 0 ] && [ -e "$dir/settings-read" ] || is_new=1
  set -f
  for pattern in . $setting_files; do
    set +f
    for file in "$PGDATA"/$pattern "$user_hba"; do
      # shellcheck disable=SC3013 # Both dash and BusyBox have -nt.
      [ ! -e "$file" ] || [ "$dir/settings-read" -nt "$file" ] || is_new=1
    done
  done
  [ -n "$is_new" ] && echo >"$dir/settings-read"
}

# Runs a command in the data directory, with the files that configure the server as further arguments.
with_setting_files() (
  cd "$PGDATA" || exit
  for file in $setting_files; do
    [ ! -f "$file" ] || set -- "$@" "./$file"
  done
  "$@" </dev/null
)

read_checksum() {
  checksum=$(with_setting_files env LC_ALL=C grep -aEiv "$own_settings" | md5sum)
  checksum=${checksum%% *}
}

# The primary leaves its files where the standby's query finds them.
offer_settings() {
  read_checksum
  [ "$checksum" != "$offered" ] || return 0
  with_setting_files tar -cf - | replace_file "$dir/settings.tar" || return
  [ -z "$offered" ] || settings_age=0
  offered=$checksum
}

fetch_settings() {
  archive="replace(current_setting('config_file'), 'postgresql.conf', 'settings.tar')"
  encoded=$(ask_primary_sql "select encode(pg_read_binary_file($archive), 'base64')") || return
  {
    fetched=$work/settings
    rm -rf "$fetched" && mkdir -p "$fetched" || return
    printf '%s\n' "$encoded" | base64 -d | tar -xf - -C "$fetched" || return
    drop_own_settings "$fetched/postgresql.auto.conf" || return
    with_setting_files printf '%s\n' | while read -r file; do
      [ -e "$fetched/$file" ] || rm -f "$PGDATA/$file"
    done
    (cd "$fetched" && find . -type f) | while read -r file; do
      mkdir -p "$PGDATA/${file%/*}" && replace_file "$PGDATA/$file" <"$fetched/$file" || exit
    done || return
    rm -rf "$fetched"
  } 2>"$dir/errors"
  log "took over the primary's settings"
  read_checksum
  [ -z "$child" ] || reload
}
