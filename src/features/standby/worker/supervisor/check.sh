# Finds what a standby cannot protect. skepd runs `check` in the container that the first supervised one will replace.

# A tablespace would be outside the volume's clone, its backups and its kept copies.
describe_tablespace() {
  for link in "$PGDATA"/pg_tblspc/*; do
    [ -L "$link" ] || continue
    echo "it has a tablespace in $(readlink "$link"): move its objects to pg_default, and drop it"
    return
  done
}

describe_obstacle() {
  if [ ! -s "$PGDATA/PG_VERSION" ]; then
    if pg_isready -q -h 127.0.0.1; then
      echo "the server does not use $PGDATA: set the variable PGDATA to its data directory"
    fi
  elif [ -e "$PGDATA/standby.signal" ] || [ -e "$PGDATA/recovery.signal" ]; then
    echo 'it is in recovery: finish that first, with pg_promote()'
  else
    describe_tablespace
  fi
}

# The next container may have another command, so only the settings in files count.
describe_unsafe_setting() {
  sql -c "select format('it sets %s to %s in %s: remove that', name, setting, sourcefile) from pg_settings
    where source = 'configuration file' and (name = 'fsync' and setting = 'off' or
      name = 'synchronous_commit' and setting not in ('on', 'remote_apply'))"
}

# Prints the first obstacle, or nothing. A server that is not ready has no clients to lose.
check() {
  obstacle=$(describe_obstacle)
  if [ -z "$obstacle" ] && read_pid_file; then
    errors=/dev/shm/skep-check-$$
    obstacle=$(describe_unsafe_setting) ||
      obstacle="Skep cannot log in as a superuser, so check POSTGRES_USER and POSTGRES_PASSWORD: $(last_error)"
    rm "$errors"
  fi
  printf '%s' "$obstacle"
}
