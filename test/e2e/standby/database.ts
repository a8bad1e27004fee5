// A swarm of three real hosts, on which each test deploys a database of its own.
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { TestContext } from 'node:test'
import { stringify } from 'yaml'
import type { SwarmState } from '../../../src/routes/schema/types.js'
import { skep } from '../../lib/clients/skep-cli.js'
import { TestCluster, type ClusterNode } from '../../lib/cluster/cluster.js'
import { eventually } from '../../lib/eventually.js'
import type { Host } from '../../lib/hosts/host.js'
import { importAppImage } from '../../lib/images/app-images.js'

export const dataPath = '/var/lib/postgresql/data'
export const withStandby = { labels: { 'skep.standby': 'postgres' } }

export interface Replica {
  readonly node: ClusterNode
  readonly host: Host
  readonly slot: string
}

/** The databases run on the second and third host. */
export function startSwarm(managers = 1): Promise<TestCluster> {
  const server = { engine: 'docker', hasDisk: true } as const
  return TestCluster.swarm([{ engine: 'docker' }, server, server], {
    managers,
    async prepare({ all }) {
      for (const { socketPath, disk } of all) {
        await importAppImage(socketPath, 'postgres:15')
        await disk?.flush()
      }
    },
  })
}

let stacks = 0

export class Database {
  readonly stack = `shop${++stacks}`
  readonly service = `${this.stack}_db`
  /** The manager that commands go to. */
  manager: ClusterNode
  readonly #cluster: TestCluster
  readonly #directory = mkdtempSync(join(tmpdir(), 'skep-standby-'))
  #rows = 0

  constructor(cluster: TestCluster, t: TestContext) {
    this.#cluster = cluster
    this.manager = cluster.node(1)
    t.after(async () => {
      await this.manager.docker.ok(`stack rm ${this.stack}`)
      rmSync(this.#directory, { recursive: true })
    })
  }

  /** Writes the Compose file, in which `keys` replace the usual ones of the service, and deploys it. */
  tryDeploy({ labels = {}, environment = {}, ...keys }: Readonly<Record<string, unknown>> = {}) {
    const db = {
      image: 'postgres:15',
      environment: Object.assign(
        { POSTGRES_USER: 'app', POSTGRES_PASSWORD: 'secret', POSTGRES_INITDB_ARGS: '--no-sync' },
        environment,
      ),
      volumes: [`data:${dataPath}`],
      deploy: { labels, placement: { constraints: [`node.hostname != ${this.#cluster.node(1).name}`] } },
      ...keys,
    }
    const project = { name: this.stack, services: { db }, volumes: { data: null } }
    this.writeFile('compose.yaml', stringify(project))
    return this.tryRun('deploy')
  }

  async deploy(keys?: Readonly<Record<string, unknown>>): Promise<void> {
    const { code, stdout, stderr } = await this.tryDeploy(keys)
    assert.equal(code, 0, stdout + stderr)
  }

  writeFile(name: string, text: string): void {
    writeFileSync(join(this.#directory, name), text)
  }

  tryRun(...args: readonly string[]) {
    return skep(this.manager, args, { COMPOSE_FILE: join(this.#directory, 'compose.yaml') })
  }

  async run(...args: readonly string[]): Promise<string> {
    const { code, stdout, stderr } = await this.tryRun(...args)
    assert.equal(code, 0, `skep ${args.join(' ')}: ${stdout}${stderr}`)
    return stdout.trim()
  }

  /** Runs a script in the replica that clients reach, or in the given one. */
  async shell(script: string, replica?: Replica): Promise<string> {
    if (replica === undefined) return this.run('exec', '-T', 'db', 'sh', '-ec', script)
    const [container = assert.fail('no container')] = await replica.host.containersOf(this.service)
    const { code, stdout, stderr } = await replica.host.docker.run(['exec', container, 'sh', '-ec', script])
    assert.equal(code, 0, stdout + stderr)
    return stdout.trim()
  }

  /** Runs each statement in a transaction of its own. Without a replica, it logs in through the service's name. */
  sql(statements: string, replica?: Replica, password = 'secret'): Promise<string> {
    const psql = `psql -qAt -v ON_ERROR_STOP=1 ${replica ? '' : '-h db'} -U app app`
    return this.shell(`PGPASSWORD=${password} ${psql} <<'END'\n${statements};\nEND`, replica)
  }

  async insertRows(count: number, replica?: Replica, password?: string): Promise<void> {
    const insert = `insert into rows select generate_series(1, ${count})`
    await this.sql(`create table if not exists rows (id int); ${insert}`, replica, password)
    this.#rows += count
  }

  /** Waits until clients can write, and checks that all acknowledged rows are there. */
  async assertWritable(password?: string): Promise<void> {
    const query = 'update rows set id = id; select count(*) from rows'
    assert.equal(await this.#until('a write', () => this.sql(query, undefined, password)), `${this.#rows}`)
  }

  async readStatus() {
    const status = (await this.manager.skepd.request('GET', '/skep/v1/status')).json() as SwarmState
    const isOwn = ({ services }: { services: readonly string[] }) => services.includes(this.service)
    return {
      pair: status.standbys?.find(({ serviceName }) => serviceName === this.service),
      problems: status.problems.filter(isOwn),
      warnings: status.warnings.filter(isOwn).map(({ text }) => text),
    }
  }

  /** @param after waits for a later primary than the one of this generation. */
  untilProtected(after = 0) {
    return this.#until('a protected database', async () => {
      const { pair = assert.fail('no standby') } = await this.readStatus()
      assert.ok(pair.isProtected, pair.reason)
      assert.ok(pair.generation > after, 'no switch')
      const locate = ({ hostname = '', replica }: typeof pair.primary): Replica => {
        const number = Number(hostname.at(-1))
        const [node, host] = [this.#cluster.node(number), this.#cluster.hosts.host(number)]
        return { node, host, slot: replica.slice(-1) }
      }
      return { generation: pair.generation, primary: locate(pair.primary), standby: locate(pair.standby) }
    })
  }

  async untilUnprotected(reason: RegExp): Promise<void> {
    await this.#until(`the reason ${reason}`, async () => {
      assert.match((await this.readStatus()).pair?.reason ?? 'protected', reason)
      return true
    })
  }

  async untilFailover(from: number): Promise<void> {
    await this.#until('a failover', async () => ((await this.readStatus()).pair?.generation ?? 0) > from)
  }

  /** Adds the status and the replicas' logs to a failure. */
  async #until<T>(what: string, attempt: () => Promise<T | false>): Promise<T> {
    try {
      return await eventually(what, attempt)
    } catch (cause) {
      const status = await this.tryRun('status')
      const logs = await this.tryRun('logs', '--tail', '25', 'db')
      throw new Error(`${status.stdout}${logs.stdout}${logs.stderr}`, { cause })
    }
  }
}
