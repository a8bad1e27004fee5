# The client runs beside its server, so that even a server behind a partition shows what it commits.
writer=$(head -c 8 /proc/sys/kernel/random/uuid)
while sleep 0.2; do
  psql -h 127.0.0.1 -U postgres -qAt 2>/dev/null <<SQL
insert into ledger select coalesce(max(n), 0) + 1, '$writer' from ledger
returning 'entry $LEDGER ' || n || ' ' || writer \\watch 0.2
SQL
done &
exec docker-entrypoint.sh postgres
