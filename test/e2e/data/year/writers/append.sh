# Defines `append`, which adds the next entry to /data/ledger, and then acknowledges it.
writer=$(head -c 8 /proc/sys/kernel/random/uuid)
append() {
  touch /data/ledger
  set -- $(tail -n 1 /data/ledger) 0
  entry="$(($1 + 1)) $writer"
  # The rename keeps a full disk from leaving half a line. The flushes let the entry survive a power loss.
  echo "$entry" | cat /data/ledger - >/data/next && sync /data/next &&
    mv /data/next /data/ledger && sync /data && echo "entry $LEDGER $entry"
}
