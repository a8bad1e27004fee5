# Logs in to the container's own server.

# The user's settings must neither disturb Skep's queries nor record them, because some contain passwords.
session_options='-c search_path=pg_catalog -c default_transaction_read_only=off -c statement_timeout=0
  -c lock_timeout=2s -c password_encryption=scram-sha-256 -c track_activities=off -c log_statement=none
  -c log_min_error_statement=panic -c log_min_duration_statement=-1 -c log_min_duration_sample=-1
  -c log_transaction_sample_rate=0 -c log_duration=off -c log_disconnections=off
  -c role=none -c idle_in_transaction_session_timeout=0
  -c default_transaction_isolation=read\ committed -c pg_stat_statements.track=none -c pgaudit.log=none'
is_durable="current_setting('synchronous_commit') in ('on', 'remote_apply') and current_setting('fsync') = 'on'"

# Sets `postmaster`, `port` and `socket`. Succeeds if the server is ready, and is not the entrypoint's temporary one.
read_pid_file() {
  postmaster='' listens='' readiness=''
  [ -s "$PGDATA/postmaster.pid" ] || return
  {
    read -r postmaster && read -r _ && read -r _ && read -r port && read -r socket
    read -r listens && read -r _ && read -r readiness
  } <"$PGDATA/postmaster.pid"
  [ -n "$listens" ] && [ "$readiness" = ready ]
}

# Takes a value, and the file that replaces it if there is one.
read_variable() {
  if [ -r "$2" ]; then cat "$2"; else printf '%s' "$1"; fi
}

# Takes `own:DATABASE` or `user:DATABASE`, and the arguments of psql. Like psql, returns 2 if the login fails.
sql_as() {
  if [ "${1%:*}" = own ]; then
    [ -s "$PGDATA/skep.login" ] && read -r role_password <"$PGDATA/skep.login" || return 2
    role_name=$supervisor_role
  else
    role_name=$(read_variable "${POSTGRES_USER:-postgres}" "${POSTGRES_USER_FILE:-}")
    role_password=$(read_variable "${POSTGRES_PASSWORD:-}" "${POSTGRES_PASSWORD_FILE:-}")
  fi
  database=${1#*:}
  shift
  LC_ALL=C PGPASSWORD=$role_password PGOPTIONS=$session_options PGAPPNAME=skep PGCONNECT_TIMEOUT=${connect_seconds:-5} \
    psql -XAtqw -F ' ' -v ON_ERROR_STOP=1 -h "${socket:-127.0.0.1}" -p "$port" -U "$role_name" -d "$database" "$@"
}

# Skep's own role does not depend on the user's variables. The user's superuser only creates and repairs that role.
# A restore may drop either database. A session in template1 delays CREATE DATABASE, so that comes second.
sql() {
  for way in own:postgres own:template1 user:postgres user:template1; do
    sql_as "$way" "$@" 2>"${errors:-$dir/errors}"
    outcome=$?
    [ $outcome = 2 ] || break
  done
  return "$outcome"
}
