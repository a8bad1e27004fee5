// Records the data of a real swarm. `npm run freeze` keeps the result. `sim/cluster/recorded-data` starts from
// its state, and `e2e/backups/recorded-backup` from its backups.
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { copyFileSync, cpSync, mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import Database from 'better-sqlite3'
import { latestClusterVersion } from '../../../src/model/cluster/cluster-version.js'
import { defaultLogEntriesForSlowFollowers } from '../../../src/raft/driver-options.js'
import { importAppImage } from '../../lib/images/app-images.js'
import { BackupLab } from '../../lib/labs/backup-lab.js'
import type { ClusterNode } from '../../lib/cluster/cluster.js'
import { eventually } from '../../lib/eventually.js'
import type { Host } from '../../lib/hosts/host.js'
import { needs } from '../../lib/needs.js'
import { Pebble } from '../../lib/servers/pebble.js'
import { recordedOrder, recordingOf, type RecordedSwarm } from '../../lib/cluster/recorded-swarm.js'
import { findNewestRelease, hasFile } from '../../lib/release/history.js'

const composeFile = (release: number) => `
services:
  web:
    image: shop:1
    command: httpd -f -p 80
    stop_signal: KILL
    environment: { RELEASE: '${release}' }
    ports: ['8080:80']
    secrets: [password]
    configs: [motd]
    deploy:
      replicas: 2
      update_config: { monitor: 100ms }
      placement: { constraints: [node.role == worker] }
      labels: { skep.http: 'shop.test:80' }
  db:
    image: shop:1
    command: sleep 9999
    stop_signal: KILL
    volumes: [data:/data]
    deploy:
      placement: { constraints: [node.role == worker] }
      labels: { skep.backup: '@yearly', skep.backup.mode: live }
  report:
    image: shop:1
    command: 'true'
    deploy: { mode: replicated-job, labels: { skep.cron: '@yearly' } }
volumes: { data: {} }
secrets: { password: { file: password } }
configs: { motd: { file: motd } }
`

const skip = needs('cli', 'engine', 'nftables', 'conda', 'go', 'dnsmasq')

test('records the data of a manager and a worker that were killed', { skip }, async (t) => {
  const target = recordingOf(latestClusterVersion)
  const keeps = process.env['SKEP_TEST_RECORD'] !== undefined
  if (keeps) assertUnreleased(target)
  const [lab, pebble] = [new BackupLab(), new Pebble(90 * 24 * 3600)]
  t.after(() => lab.stop().then(() => pebble.remove()))
  process.env['NODE_EXTRA_CA_CERTS'] = pebble.serverRootFile
  await lab.boot([{ engine: 'docker' }, { engine: 'docker' }])
  const { cluster, hosts } = lab
  await Promise.all([pebble.start(hosts), importAppImage(hosts.host(1).socketPath, 'traefik')])
  await pebble.setRecords({ 'shop.test': [hosts.host(1).address] })
  await cluster.init(1, ['--autolock'])
  await lab.run(
    `skep http on --email ops@example.org --acme ${pebble.directory} --image traefik --replicas 1`,
  )
  await cluster.join(2, 'worker')
  await useFeatures(lab)

  const directory = join(lab.directory, 'recording')
  mkdirSync(directory)
  cpSync(lab.bucket.directory, join(directory, 'bucket'), { recursive: true })
  await lab.run('cp backup.key recording/')
  await lab.run('skep backup file --output recording/swarm.backup')
  await compactLog(cluster.node(1))
  await deploy(lab, 2)
  // A deployment ends while the last old container still drains.
  await eventually(
    'the old tasks to end',
    async () => (await hosts.host(2).containersOf('shop_web')).length === 2,
  )
  const unlockKey = (await lab.run('docker swarm unlock-key --quiet')).trim()
  const workerToken = await cluster.token('worker')
  const nodes = await Promise.all(
    cluster.nodes.map(async ({ name, address }, at) => ({
      name,
      address,
      containers: await containersOf(hosts.host(at + 1)),
    })),
  )
  // This write is only in the log, because the objects are saved seconds later.
  await cluster.node(1).docker.ok('config create last-write -', 'kept')
  for (const { skepd } of cluster.nodes) await skepd.kill()
  const swarm: RecordedSwarm = { atMs: Date.now(), unlockKey, workerToken, nodes }
  writeFileSync(join(directory, 'swarm.json'), JSON.stringify(swarm))
  copyFileSync(target.replace('.tar.gz', '.txt'), join(directory, 'schema.txt'))
  for (const node of cluster.nodes) copyDataRoot(node, join(directory, node.name))
  const archive = keeps ? target : join(lab.directory, 'recording.tar.gz')
  execFileSync('tar', ['--sort=name', '-czf', archive, '-C', directory, '.'])
})

function assertUnreleased(path: string): void {
  const release = findNewestRelease()
  if (release !== undefined && hasFile(release, path))
    assert.fail(`the release in commit ${release} has ${path}: raise latestClusterVersion instead`)
}

/** Writes so many entries that the manager compacts its log. */
async function compactLog({ skepd }: ClusterNode): Promise<void> {
  for (let count = 0; count < defaultLogEntriesForSlowFollowers + 100; count += 2) {
    const created = await skepd.request('POST', '/configs/create', { body: { Name: 'filler', Data: 'YQ==' } })
    assert.equal(created.status, 201)
    await skepd.request('DELETE', '/configs/filler')
  }
  const database = new Database(join(skepd.dataRoot, 'swarm/raft/manager.db'), { readonly: true })
  await eventually('a snapshot', () => database.prepare('SELECT 1 FROM raft_snapshots').get())
  database.close()
}

async function useFeatures(lab: BackupLab): Promise<void> {
  // Only the worker has the image. Otherwise the swarm would keep a copy, which makes the recording large.
  await lab.hosts.host(2).docker.ok('tag busybox shop:1')
  await lab.follow('skep backup target')
  lab.laptop.write('password', 'open sesame')
  lab.laptop.write('motd', 'welcome')
  await deploy(lab, 1)
  await lab.run('skep label skep.access.listen=:2376 && skep user grant shop port=8080')
  await lab.run('skep user add ci --role deploy --stack shop --expires 90d --output ci.dockercontext')
  await eventually('the record of the volume', () => lab.state('shop_db.1'))
  await lab.inTask('shop_db', `echo ${recordedOrder} >/data/orders`)
  await lab.run('skep backup now shop')
}

async function deploy(lab: BackupLab, release: number): Promise<void> {
  lab.laptop.write('compose.yaml', composeFile(release))
  await lab.run('skep deploy shop')
}

async function containersOf(host: Host) {
  const listed = (await host.request('GET', '/containers/json')).json() as readonly {
    Names: readonly [string]
    Labels: Record<string, string>
  }[]
  return listed.map(({ Names, Labels }) => ({ Name: Names[0].slice(1), Labels }))
}

/** Copies the files that outlive a boot, except the ballast. Each database becomes one compact file. */
function copyDataRoot({ skepd }: ClusterNode, directory: string): void {
  const select = "find . -xdev -type f -not -path '*/ballast/*' -not -name '*.pid' -not -name '*.lock'"
  const script = `mkdir "$1"; ${select} -exec cp --parents -t "$1" {} +; find "$1" -name '*.db'`
  const found = execFileSync('sh', ['-ec', script, 'sh', directory], {
    cwd: skepd.dataRoot,
    encoding: 'utf8',
  })
  for (const path of found.trim().split('\n')) new Database(path).exec('VACUUM').close()
}
