# The names and helpers that all other files use.
set -u

# Skep's own directory in the container. It starts empty with each container.
dir=${SKEP_STANDBY_DIR:-}
# pg_basebackup skips names that begin with pgsql_tmp, so no clone contains this directory.
work=${PGDATA:-}/pgsql_tmp.skep
standby_role=skep_standby
supervisor_role=skep_supervisor
major=''

log() { printf 'skep.standby: %s\n' "$1" >&2; }
last_error() { grep . "${errors:-$dir/errors}" | sed -n '$s/^[[:space:]]*//p'; }
new_token() { od -An -N16 -tx1 /dev/urandom | tr -d ' \n'; }
flush() { sync "$@" 2>/dev/null || sync; }

# `kill -0` would not do: without the capability KILL, it fails for the server's processes.
is_running() { [ -n "$1" ] && [ -e "/proc/$1" ]; }

# Takes a signal's name and a process of the server. Root may lack the capability KILL, but can become the server's user.
signal() {
  kill "-$1" "$2" 2>/dev/null && return
  switch=$(command -v gosu || command -v su-exec) || return
  "$switch" "$(stat -c %u "$PGDATA")" sh -c "kill -$1 $2" 2>/dev/null
}

# Replaces a file with the standard input, in one step. Only the server's user can read the result.
replace_file() {
  (umask 077 && cat >"$1.new") || return
  if [ "$(id -u)" = 0 ]; then chown "$(stat -c %u:%g "$PGDATA")" "$1.new" || return; fi
  flush "$1.new" && mv "$1.new" "$1"
}

# A signal interrupts `wait`, but not a command in the foreground.
run() {
  "$@" &
  job=$!
  while :; do
    wait $job && return
    status=$?
    is_running $job || return $status
  done
}

nap() {
  sleep "$1" &
  wait $!
}
