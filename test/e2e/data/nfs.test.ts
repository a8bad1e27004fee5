// A kernel without NFS skips this file. `e2e/data/arm64-nfs` runs it on Debian's kernel.
import assert from 'node:assert/strict'
import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { TestCluster } from '../../lib/cluster/cluster.js'
import { eventually } from '../../lib/eventually.js'
import { Hosts } from '../../lib/hosts/hosts.js'
import { request } from '../../lib/clients/http-client.js'
import { needs } from '../../lib/needs.js'

/** Exports the directory $1 with the kernel's server. Its short lease frees the files of a lost client soon. */
const serve = `
mount -t tmpfs tmpfs /var/lib/nfs
mkdir /var/lib/nfs/v4recovery
touch /var/lib/nfs/etab
mount -t nfsd nfsd /proc/fs/nfsd
exportfs -i -o rw,no_root_squash,no_subtree_check,fsid=0 "10.201.0.0/24:$1"
rpc.mountd --no-nfs-version 3
rpc.nfsd --no-nfs-version 3 --lease-time 10 --grace-time 10 2
`

/** Adds its node to a file in each mount, and then serves the files. */
const program = `
for directory in /volume /bind; do echo "$NODE" >>$directory/writers-\${directory#/}; done
exec httpd -f -h /volume
`

// The emulated machine has only its own engine.
const skip = needs('own-engine', 'nftables', 'nfs')

test('a service with its data on an NFS server', { skip }, async (t) => {
  const exported = mkdtempSync(join(tmpdir(), 'skep-nfs-'))
  const hosts = await Hosts.create([{ engine: 'docker-20' }, { engine: 'docker-20' }])
  const started: { cluster?: TestCluster } = {}
  t.after(async () => {
    for (const { skepd } of started.cluster?.nodes ?? []) t.diagnostic(skepd.log().slice(-3000))
    await started.cluster?.stop()
    await hosts.stop()
    rmSync(exported, { recursive: true })
  })
  await hosts.outside.exec('sh', '-euc', serve, 'sh', exported)
  for (const host of hosts.all) await host.exec('mount', '-t', 'nfs4', '10.201.0.254:/', '/mnt')
  await hosts.startEngines()
  const cluster = await TestCluster.start(hosts.all, [], { port: 2377 })
  started.cluster = cluster
  await cluster.form()
  const { docker } = cluster.node(1)
  const containersAtWorker = async () => {
    const { text } = await request({ socketPath: hosts.host(2).socketPath }, 'GET', '/containers/json')
    return text.match(/(?<="\/)files\.[\w.]+/g) ?? []
  }
  /** Waits until the published port of host 1 shows that the tasks ran on these nodes, in this order. */
  const assertWriters = async (...nodes: readonly string[]) => {
    const expected = nodes.map((node) => `${node}\n`).join('')
    const get = ['busybox', 'wget', '-qO-', 'http://10.201.0.1:8080/writers-volume'] as const
    const writersOf = (mount: string) => readFileSync(join(exported, `writers-${mount}`), 'utf8')
    // The files come first, because each new process is expensive in an emulator.
    await eventually(nodes.join(), () => writersOf('volume') === expected && writersOf('bind') === expected)
    await eventually('the published port', async () => (await hosts.outside.exec(...get)) === expected)
  }

  await t.test('starts, and is reached by its published port and its name', async () => {
    const options = ['type=nfs4', 'device=:/', 'o=addr=10.201.0.254'].map((one) => `volume-opt=${one}`)
    await docker.ok('network create --driver overlay shop')
    await docker.ok('node update --availability pause node-1')
    const flags = [
      'service create --detach --no-resolve-image --name files --network shop --publish 8080:80 --stop-signal KILL',
      `--env NODE={{.Node.Hostname}} --mount src=files,dst=/volume,${options.join()}`,
      '--mount type=bind,src=/mnt,dst=/bind busybox sh -c',
    ]
    const { code, stderr } = await docker.run([...flags.join(' ').split(' '), program])
    assert.equal(code, 0, stderr)
    await assertWriters('node-2')
    await docker.ok('node update --availability active node-1')
    const [name] = await containersAtWorker()
    const inTask = (line: string) => hosts.host(2).docker.ok(`exec ${name} ${line}`)
    assert.equal(await inTask('wget -qO- http://files/writers-volume'), 'node-2\n')
    assert.match(await inTask('cat /proc/mounts'), /^\S+ \/volume nfs4 /m)
  })

  await t.test('fails over with its data when its node is cut off', async () => {
    hosts.host(2).unplug()
    await assertWriters('node-2', 'node-1')
  })

  await t.test('stops its old task when that node returns', async () => {
    hosts.host(2).plug()
    await eventually('the old task to stop', async () => (await containersAtWorker()).length === 0)
    await assertWriters('node-2', 'node-1')
  })

  await t.test('moves back when its new node is drained', async () => {
    await docker.ok('node update --availability drain node-1')
    await assertWriters('node-2', 'node-1', 'node-2')
  })
})
