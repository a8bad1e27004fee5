// Sets up a swarm that uses most features, and records its data. See `recorded-swarm.ts`.
import { execFileSync } from 'node:child_process'
import { cpSync, mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import Database from 'better-sqlite3'
import { defaultResticImage } from '../../../src/model/backups/backups.js'
import type { ClusterNode } from '../cluster/cluster.js'
import { recordedOrder, type RecordedSwarm } from '../cluster/recorded-swarm.js'
import { eventually } from '../eventually.js'
import type { Host, HostOptions } from '../hosts/host.js'
import { importAppImage } from '../images/app-images.js'
import { Pebble } from '../servers/pebble.js'
import { BackupLab } from './backup-lab.js'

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

/** The image has one small file, and borrows its program from the host. So the swarm's copy of it is small. */
const toolsFile = (busybox: string) => `
services:
  idle:
    image: tool:1
    command: /busybox sleep 9999
    stop_signal: KILL
    volumes: ['${busybox}:/busybox:ro']
    deploy: { labels: { skep.image: local } }
`

/** A manager and a worker with the stacks `shop` and `tools`. The commands work in every build that has a recording. */
export class RecordingLab extends BackupLab {
  readonly #pebble = new Pebble(90 * 24 * 3600)
  readonly #recording = join(this.directory, 'recording')

  override async boot(options: readonly HostOptions[]): Promise<void> {
    await super.boot(options)
    // The oldest builds use this tag.
    for (const { docker } of this.hosts.all) await docker.ok(`tag ${defaultResticImage} restic/restic:0.18.1`)
  }

  override async stop(): Promise<void> {
    await super.stop()
    this.#pebble.remove()
  }

  /** Deploys the first release, and records its backups. @param grant the command that grants a port. */
  async setUp(grant = 'skep user grant'): Promise<void> {
    const pebble = this.#pebble
    process.env['NODE_EXTRA_CA_CERTS'] = pebble.serverRootFile
    await this.boot([{ engine: 'docker' }, { engine: 'docker' }])
    const { cluster, hosts, laptop } = this
    await Promise.all([pebble.start(hosts), importAppImage(hosts.host(1).socketPath, 'traefik')])
    await pebble.setRecords({ 'shop.test': [hosts.host(1).address] })
    await cluster.init(1, ['--autolock'])
    await this.run(
      `skep http on --email ops@example.org --acme ${pebble.directory} --image traefik --replicas 1`,
    )
    await cluster.join(2, 'worker')

    // Only the worker has the image. Otherwise the swarm would keep a copy, which makes the recording large.
    await hosts.host(2).docker.ok('tag busybox shop:1')
    await this.run(`skep backup target ${this.bucket.url} --credentials aws.ini --key-file backup.key`)
    laptop.write('password', 'open sesame')
    laptop.write('motd', 'welcome')
    await this.deploy(1)
    // Hosts share the temporary directory.
    const busybox = join(this.directory, 'busybox')
    cpSync('/bin/busybox', busybox, { dereference: true })
    laptop.write('tools/compose.yaml', toolsFile(busybox))
    await this.run('tar -c motd | docker import - tool:1 && cd tools && skep deploy tools')
    await this.run('docker service scale --detach tools_idle=0')
    await this.run(`skep label skep.access.listen=:2376 && ${grant} shop port=8080`)
    await this.run('skep user add ci --role deploy --stack shop --expires 90d --output ci.dockercontext')
    await eventually('the record of the volume', async () =>
      (await this.run('skep backup ls || :')).includes('shop_db.1'),
    )
    await this.inTask('shop_db', `echo ${recordedOrder} >/data/orders`)
    await this.run('skep backup now')

    mkdirSync(this.#recording)
    cpSync(this.bucket.directory, join(this.#recording, 'bucket'), { recursive: true })
    await this.run('cp backup.key recording/')
    await this.run('skep backup file --output recording/swarm.backup')
  }

  async deploy(release: number): Promise<void> {
    this.laptop.write('compose.yaml', composeFile(release))
    await this.run('skep deploy shop')
    // A deployment ends while the last old container still drains.
    await eventually(
      'the old tasks to end',
      async () => (await this.hosts.host(2).containersOf('shop_web')).length === 2,
    )
  }

  /** Kills the daemons, and writes the archive. @param schema the build's `version-N.txt`. */
  async record(archive: string, schema: string, omitted: readonly string[] = []): Promise<RecordedSwarm> {
    const { cluster, hosts } = this
    const directory = this.#recording
    const unlockKey = (await this.run('docker swarm unlock-key --quiet')).trim()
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
    writeFileSync(join(directory, 'schema.txt'), schema)
    for (const node of cluster.nodes) copyDataRoot(node, join(directory, node.name))
    execFileSync('tar', [
      '--sort=name',
      ...omitted.map((name) => `--exclude=./${name}`),
      '-czf',
      archive,
      '-C',
      directory,
      '.',
    ])
    return swarm
  }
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
  const select =
    "find . -xdev -type f -not -path '*/ballast/*' -not -path '*/reserve/*' -not -name '*.pid' -not -name '*.lock'"
  const script = `mkdir "$1"; ${select} -exec cp --parents -t "$1" {} +; find "$1" -name '*.db'`
  const found = execFileSync('sh', ['-ec', script, 'sh', directory], {
    cwd: skepd.dataRoot,
    encoding: 'utf8',
  })
  for (const path of found.trim().split('\n')) new Database(path).exec('VACUUM').close()
}
