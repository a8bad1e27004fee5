import assert from 'node:assert/strict'
import type { SwarmState } from '../../../src/routes/schema/types.js'
import { createWritesTable, SqlWriter, sqlWriterPath, type WriterOptions } from '../clients/sql-writer.js'
import { eventually } from '../eventually.js'
import type { Host } from '../hosts/host.js'
import { importAppImage } from '../images/app-images.js'
import { importArchive } from '../images/busybox.js'
import { cachedRoot } from '../images/image.js'
import { postgresPaths } from '../images/postgres-image.js'
import { BackupLab } from './backup-lab.js'
import { bootTwoServers, untilHealthy, type Server } from './two-servers.js'

export type PostgresImage = 'postgres:15' | 'postgres:18.6'

export interface Roles {
  readonly primary: Server
  readonly standby: Server
  readonly leader: Server
  readonly generation: number
}

const url = 'postgres://app:secret@db/app?sslmode=disable'

/** Two servers and a bucket's vote, with PostgreSQL and a container for its clients on each server. */
export class StandbyLab {
  readonly base = new BackupLab('minio')
  servers: readonly Server[] = []
  readonly #image: PostgresImage
  readonly #paths: ReturnType<typeof postgresPaths>

  constructor(image: PostgresImage) {
    this.#image = image
    this.#paths = postgresPaths(Number.parseInt(image.replace('postgres:', '')))
  }

  /** Deploys the database without a standby, and creates the table of the writers. */
  async start(): Promise<void> {
    this.servers = await bootTwoServers(this.base, 'bucket')
    await this.#importImages()
    await this.#deploy('{}')
    await this.sql((await this.base.task('shop_db')).host, createWritesTable)
  }

  /** Destroys both servers, and boots two that have only the images. */
  async replaceServers(): Promise<void> {
    await this.base.destroy()
    await this.base.boot([{ engine: 'docker' }, { engine: 'docker' }])
    this.servers = this.base.cluster.nodes.map((node, at) => ({ node, host: this.base.hosts.host(at + 1) }))
    await this.#importImages()
  }

  async #importImages(): Promise<void> {
    const writer = sqlWriterPath()
    const clientRoot = cachedRoot('sql-writer', [writer], (root) => root.add(writer, '/bin/sql-writer'))
    for (const { host } of this.servers) {
      await importAppImage(host.socketPath, this.#image)
      await importArchive(host.socketPath, clientRoot, 'client:latest', ['CMD ["sleep", "1000000"]'])
      await host.disk?.flush()
    }
  }

  addStandby(): Promise<void> {
    return this.#deploy('{ skep.standby: postgres }')
  }

  async #deploy(labels: string): Promise<void> {
    const project = `name: shop
services:
  db:
    image: ${this.#image}
    environment: { POSTGRES_USER: app, POSTGRES_PASSWORD: secret }
    volumes: [data:${this.#paths.volume}]
    healthcheck: { test: pg_isready -U app -h 127.0.0.1, start_period: 1m, start_interval: 1s }
    deploy: { labels: ${labels} }
  client:
    image: client
    stop_signal: SIGKILL
    deploy: { mode: global }
volumes:
  data:
`
    this.base.laptop.write('compose.yaml', project)
    await this.base.run('skep deploy')
  }

  /** Waits until both the swarm and the database can lose a server. */
  async untilProtected(): Promise<Roles> {
    const [leader] = await untilHealthy(this.servers)
    return eventually('a protected database', async () => {
      const status = (await leader.node.skepd.request('GET', '/skep/v1/status')).json() as SwarmState
      const state = status.standbys?.[0] ?? assert.fail('no standby')
      assert.ok(state.isProtected, JSON.stringify(state))
      const primary = this.servers.find(({ node }) => node.name === state.primary.hostname) ?? assert.fail()
      const standby = this.servers.find((server) => server !== primary) ?? assert.fail()
      return { primary, standby, leader, generation: state.generation }
    })
  }

  /** Starts a writer that uses the service's name. It ends with the client's container. @throws if none runs. */
  async startWriter(host: Host, options: WriterOptions): Promise<SqlWriter> {
    const [container = assert.fail(`no client on ${host.name}`)] = await host.containersOf('shop_client')
    const enter = ['--target', await host.pidOf(container), '--net', '--mount', '--pid']
    return new SqlWriter((flags) => host.wrap('nsenter', ...enter, '/bin/sql-writer', ...flags), url, options)
  }

  /** Runs a query from a host's database container, through the service's name. */
  sql(host: Host, query: string): Promise<string> {
    return this.#inDatabase(host, `psql -qAt -v ON_ERROR_STOP=1 ${url}`, query)
  }

  /** Deletes the copies that a former primary has kept, which would fill the disk in a long test. */
  async dropKeptCopies(host: Host): Promise<void> {
    await this.#inDatabase(host, 'sh', `rm -rf ${this.#paths.data}/pgsql_tmp.skep/kept`)
    // Each power cut copies the disk's image, with all blocks that were ever in use.
    await host.exec('fstrim', host.dir)
  }

  async #inDatabase(host: Host, command: string, input: string): Promise<string> {
    const [container = assert.fail(`no database on ${host.name}`)] = await host.containersOf('shop_db')
    return (await host.docker.ok(`exec -i ${container} ${command}`, input)).trim()
  }

  /** Returns the latest output of the daemons and the databases, for the message of a failure. */
  async describe(): Promise<string> {
    const parts = this.servers.map(async ({ node, host }) => {
      const filter = 'label=com.docker.swarm.service.name=shop_db'
      const last = await host.docker.run(['ps', '--latest', '--quiet', '--filter', filter])
      const { stdout, stderr } = await host.docker.run(['logs', '--tail', '40', last.stdout.trim()])
      return `--- ${node.name}\n${node.skepd.log().slice(-6000)}\n--- its database\n${stdout}${stderr}`
    })
    return (await Promise.all(parts)).join('\n')
  }

  stop(): Promise<void> {
    return this.base.stop()
  }
}
