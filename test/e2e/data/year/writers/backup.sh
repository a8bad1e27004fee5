until pg_dump -h "$DATABASE" -U postgres -f /data/dump.sql; do sleep 0.2; done
append
