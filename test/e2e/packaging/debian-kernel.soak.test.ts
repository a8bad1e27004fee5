// Runs the package on an emulated server, for all that the other tests' kernel may lack: cgroup v2 and WireGuard.
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { copyFileSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, before, suite, test } from 'node:test'
import type { Usage } from '../../../src/routes/schema/usage.js'
import { bootAmd64 } from '../../lib/hosts/amd64-machine.js'
import type { EmulatedMachine } from '../../lib/hosts/emulated-machine.js'
import { cachedRoot } from '../../lib/images/image.js'
import { needs } from '../../lib/needs.js'
import { resticArchive } from '../../lib/servers/bucket.js'

const mebibyte = 1 << 20
const docker = 'docker -H unix:///var/lib/skep/skepd.sock'

/**
 * Runs a second Docker and skepd. It must have its own network and mounts, and takes the link `eth1`. The data root must
 * differ from the manager's, because skepd recognizes its helper processes by that path.
 */
const workerScript = `
hostname worker
mount --make-rshared /
mount -t sysfs sysfs /sys
mount -t cgroup2 cgroup /sys/fs/cgroup
mount -t tmpfs tmpfs /run
ip link set lo up
nsenter --target 1 --net ip link set eth1 netns $$
ip address add 192.168.7.2/24 dev eth1
ip link set eth1 up
ip route add default via 192.168.7.1
dockerd --data-root /srv/docker &
exec skepd --data-root /srv/skep
`

/** Fills the memory with processes that are each smaller than skepd and its helpers. Exits when one is killed. */
const fillMemory = `
trap 'exit 137' TERM
while sleep 0.05; do (dd if=/dev/zero bs=16M || kill 1) | sleep 1000 & done
`

/** Waits until the kernel reports in a file `cgroup.events` that a cgroup is frozen. A loop in the shell could miss that. */
const awaitFrozen = `perl -e 'do { select undef, undef, undef, 0.01; open F, $ARGV[0] } until grep /frozen 1/, <F>'`

function assertNear(what: string, actual: number | undefined, expected: number): void {
  assert.ok(Math.abs((actual ?? 0) / expected - 1) < 0.25, `${what} is ${actual}, not about ${expected}`)
}

suite("the package on Debian's kernel", { skip: needs('amd64', 'engine', 'apt') }, () => {
  const shared = mkdtempSync(join(tmpdir(), 'skep-shared-'))
  let machine: EmulatedMachine

  const run = async (script: string) => (await machine.run(script)).trim()
  /** Repeats a command until it succeeds. The limit is on the guest's clock, which the load outside does not affect. */
  const waitFor = (command: string) =>
    run(`end=$(($(date +%s) + 120)); until ${command}; do [ $(date +%s) -lt $end ]; sleep 2; done`)
  const createService = (name: string, flags: string, script: string) =>
    run(`${docker} service create --detach --no-resolve-image --stop-signal KILL --restart-condition none \
      --name ${name} ${flags} busybox sh -c '${script}'`)
  const findContainer = (service: string) =>
    waitFor(`docker ps -q --no-trunc -f name=^${service}[.] | grep .`)
  const findCgroup = async (service: string) =>
    `/sys/fs/cgroup/system.slice/docker-${await findContainer(service)}.scope`
  const awaitError = (service: string) =>
    waitFor(`${docker} service ps --no-trunc --format '{{.Error}}' ${service} | grep .`)

  before(async () => {
    const args = ['packaging/build.mjs', '--running-node', '--out', shared, 'deb']
    execFileSync(process.execPath, args)
    writeFileSync(join(shared, 'busybox.tar'), cachedRoot('busybox', []))
    copyFileSync(resticArchive(), join(shared, 'restic.tar'))
    writeFileSync(join(shared, 'worker.sh'), workerScript)
    machine = await bootAmd64(shared)
    await run(`
      dpkg --install /mnt/*.deb
      docker import /mnt/busybox.tar busybox
      docker load --quiet --input /mnt/restic.tar
      ip link add eth0 type veth peer name eth1
      ip address add 192.168.7.1/24 dev eth0
      ip link set eth0 up
      ip link set eth1 up
      ${docker} swarm init --advertise-addr 192.168.7.1`)
  })
  after(async () => {
    await machine?.stop()
    rmSync(shared, { recursive: true })
  })

  test('the doctor finds cgroup v2 with the driver systemd', async (t) => {
    t.diagnostic(await run(`uname -r; docker info --format '{{.ServerVersion}} {{.SecurityOptions}}'`))
    assert.match(await run('skep doctor'), /ok +cgroups +version 2, driver systemd/)
  })

  test('the kernel enforces the limits of CPUs and processes, and has that of memory', async () => {
    const limits = '--limit-cpu 0.1 --limit-memory 64M --limit-pids 10'
    await createService('busy', limits, 'fallocate -l 20M /dev/shm/file; while :; do :; done')
    const cgroup = await findCgroup('busy')
    assert.equal(await run(`cd ${cgroup}; cat cpu.max memory.max pids.max`), '10000 100000\n67108864\n10')
    await waitFor(`grep 'nr_throttled [1-9]' ${cgroup}/cpu.stat`)
    const fork = 'for i in $(seq 20); do sleep 1 & done'
    assert.match(await run(`! docker exec ${await findContainer('busy')} sh -c '${fork}'`), /can't fork/)
  })

  test("`skep usage` and `skep stats` agree with the cgroup's counters", async (t) => {
    t.after(() => run(`${docker} service rm busy`))
    const cgroup = await findCgroup('busy')
    await waitFor(`[ $(cat ${cgroup}/memory.current) -gt ${20 * mebibyte} ]`)
    // The node averages the use of CPUs between two samples.
    await run('sleep 20')
    const { services, warnings } = JSON.parse(await run('skep usage --format json')) as Usage
    const stats = await run(`skep stats --no-stream --format '{{.CPUPerc}} {{.MemUsage}}' busy`)
    const bytes = Number(await run(`cat ${cgroup}/memory.current`))
    assert.deepEqual(warnings, [])
    assertNear('the memory in `usage`', services[0]?.memoryBytes.used, bytes)
    assertNear('the CPUs in `usage`', services[0]?.nanoCpus.used, 0.1e9)
    const [, percent, mebibytes] = /^([\d.]+)% ([\d.]+)MiB \/ 64MiB$/.exec(stats) ?? assert.fail(stats)
    assertNear('the memory in `stats`', Number(mebibytes) * mebibyte, bytes)
    assertNear('the CPUs in `stats`', Number(percent), 10)
  })

  test('a task that exceeds its memory limit is reported as out of memory', async () => {
    await createService('greedy', '--limit-memory 16M', 'exec dd if=/dev/zero of=/dev/null bs=32M')
    assert.match(await awaitError('greedy'), /non-zero exit \(137\): out of memory \(limit 16 MiB\)/)
  })

  test('a backup in mode `pause` freezes the container, and thaws it', async () => {
    await run('mkdir /srv/backups; skep backup target /srv/backups --key-file /root/backup.key')
    const flags = '-l skep.backup=@yearly -l skep.backup.mode=pause --mount src=data,dst=/data'
    await createService('db', flags, 'while sleep 1; do echo row >>/data/rows; done')
    const cgroup = await findCgroup('db')
    await run(`timeout 180 ${awaitFrozen} ${cgroup}/cgroup.events & skep backup now db; wait $!`)
    assert.match(await run(`cat ${cgroup}/cgroup.events`), /frozen 0/)
    const rows = '/var/lib/docker/volumes/data/_data/rows'
    await run(`rm ${rows}`)
    await waitFor(`[ -s ${rows} ]`)
    assert.equal(await findCgroup('db'), cgroup)
  })

  test('when the host runs out of memory, the kernel kills in a container, and spares Skep', async () => {
    const listProcesses = () => run('pgrep --list-full --full /usr/lib/skep/')
    const processes = await listProcesses()
    assert.match(processes, /watchdog-main/)
    writeFileSync(join(shared, 'fill.sh'), fillMemory)
    await createService('hog', '--mount type=bind,src=/mnt,dst=/mnt', '. /mnt/fill.sh')
    assert.match(await awaitError('hog'), /out of memory \(no limit: the node ran out\)/)
    for (const kill of (await run('dmesg | grep oom-kill:.*global_oom')).split('\n'))
      assert.match(kill, /task_memcg=\/system.slice\/docker-\w+.scope,task=dd,/)
    assert.equal(await listProcesses(), processes)
  })

  test("a new swarm's network runs through the kernel's WireGuard, and shows no plain text", async () => {
    await run('systemd-run --unit worker unshare --net --mount --uts sh -eu /mnt/worker.sh')
    const onWorker = 'nsenter --all --target $(systemctl show -P MainPID worker)'
    const workerDocker = 'docker -H unix:///srv/skep/skepd.sock'
    await waitFor(`${workerDocker} version`)
    await run(`
      ${onWorker} docker import /mnt/busybox.tar busybox
      ${workerDocker} swarm join --token $(${docker} swarm join-token -q worker) 192.168.7.1
      ${docker} network create --driver overlay vault`)
    // The file needs many full packets.
    const serve = 'yes vault-text | head -n 20000 >/vault; httpd -f -h /'
    await createService('safe', '--network vault --constraint node.role==worker', serve)
    await createService('client', '--network vault --constraint node.role==manager', 'sleep 1d')
    const download = `docker exec ${await findContainer('client')} timeout 10 wget -qO-`

    await run('systemd-run --unit capture tcpdump -i eth0 -U --immediate-mode -w /tmp/packets')
    await waitFor('[ -e /tmp/packets ]')
    await waitFor(`[ $(${download} http://safe/vault | grep -c vault-text) = 20000 ]`)
    // This packet between the hosts proves that the capture shows text, and has come this far.
    await run(`bash -c 'echo plain-text >/dev/udp/192.168.7.2/9'`)
    await waitFor('grep -q plain-text /tmp/packets')
    await run('systemctl stop capture; ! grep -q vault-text /tmp/packets')

    for (const prefix of ['', onWorker])
      assert.match(await run(`${prefix} ip -details link show skwg0`), /^ +wireguard /m)
    const [, receivedBytes] = (await run('wg show skwg0 transfer')).split('\t')
    assert.ok(Number(receivedBytes) > 20000 * 'vault-text'.length, `${receivedBytes} bytes in the tunnel`)
    await run('skep doctor --all')
  })
})
