# Members get their addresses from tasks.etcd, and their names (SERVICE.NODE.TASK.NETWORK) from reverse look-ups.
set -eu
peers() { getent hosts tasks.etcd | cut -d ' ' -f 1; }
name_of() { nslookup "$1" | sed -n 's/.*name = //p'; }

until [ "$(peers | wc -l)" = 3 ]; do sleep 1; done
cluster=
for address in $(peers); do
  name=$(name_of "$address")
  cluster="$cluster,$name=http://$name:2380"
done
self=$(name_of "$(hostname -i)")
exec etcd --name "$self" --data-dir /data/etcd --initial-cluster "${cluster#,}" \
  --heartbeat-interval 500 --election-timeout 5000 \
  --listen-peer-urls http://0.0.0.0:2380 --initial-advertise-peer-urls "http://$self:2380" \
  --listen-client-urls http://0.0.0.0:2379 --advertise-client-urls "http://$self:2379"
