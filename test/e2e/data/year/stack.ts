import { readFileSync } from 'node:fs'
import { Ledger } from './ledger.js'
import { registryHost } from '../../../lib/hosts/server.js'

export type Role = 'db' | 'app' | 'backup'

export const images = { postgres: `${registryHost}/postgres`, busybox: `${registryHost}/busybox` }

const script = (...names: readonly string[]) =>
  names.map((name) => readFileSync(`test/e2e/data/year/writers/${name}.sh`, 'utf8')).join('')

export const scripts = { db: script('db'), app: script('append', 'app'), backup: script('append', 'backup') }

/** The scratch of the cache in Docker's stack. It has no label. */
export const cacheDirectory = '/srv/cache'

export const schema = 'create table ledger (n int primary key, writer text);\n'

/** One service of a stack, and its ledger. */
export class Service {
  readonly stack: Stack
  readonly role: Role
  readonly ledger: Ledger
  /** Its key in the Compose file. */
  key: string
  /** The volume's name, or the path on the host. */
  source: string
  /** Raising it changes the service in the Compose file. */
  release = 1
  /** Its labels in the Compose file. */
  labels: Readonly<Record<string, string>> = {}

  constructor(stack: Stack, role: Role, source: string) {
    this.stack = stack
    this.role = role
    this.key = role
    this.source = source
    this.ledger = new Ledger(`${stack.name}-${role}`)
  }

  get name(): string {
    return `${this.stack.name}_${this.key}`
  }

  /** The directory of its data on a host. */
  get directory(): string {
    return this.role === 'app' ? this.source : `/srv/docker/volumes/${this.source}/_data`
  }

  get target(): string {
    return this.role === 'db' ? '/var/lib/postgresql/data' : '/data'
  }

  get image(): string {
    return this.role === 'app' ? images.busybox : images.postgres
  }
}

/** PostgreSQL, an application with a bind mount, a backup job and a cache. */
export class Stack {
  name: string
  readonly tool: 'skep' | 'docker'
  /** The project's directory on the laptop. */
  readonly directory: string
  readonly db: Service
  readonly app: Service
  readonly backup: Service

  constructor(name: string, tool: Stack['tool']) {
    this.name = name
    this.tool = tool
    this.directory = `/srv/laptop/${name}`
    this.db = new Service(this, 'db', tool === 'skep' ? `${name}-db` : `${name}-db-1`)
    this.app = new Service(this, 'app', tool === 'skep' ? `${this.directory}/data` : `/srv/${name}`)
    this.backup = new Service(this, 'backup', `${name}-dumps`)
    if (tool === 'docker') this.app.labels = { 'skep.data': '/data' }
    // The test starts each run itself.
    this.backup.labels = { 'skep.cron': '0 0 29 2 *' }
  }

  get services(): readonly Service[] {
    return [this.db, this.app, this.backup]
  }

  /** The command that deploys the stack in its project directory. */
  get command(): string {
    const program = this.tool === 'skep' ? 'skep' : 'docker stack'
    return `${program} deploy --prune -c compose.yaml ${this.name}`
  }

  composeFile(): string {
    const { db, app, backup } = this
    const define = (service: Service, source: string, deploy: object) => ({
      image: service.image,
      command: ['sh', '-c', scripts[service.role].replaceAll('$', '$$$$')],
      environment: {
        LEDGER: service.ledger.name,
        RELEASE: service.release,
        POSTGRES_PASSWORD: 'secret',
        ...(service === backup && { DATABASE: db.key, PGPASSWORD: 'secret', PGCONNECT_TIMEOUT: 2 }),
      },
      labels: { ledger: service.ledger.name },
      volumes: [`${source}:${service.target}`],
      deploy: { labels: service.labels, ...deploy },
    })
    const server = {
      update_config: { monitor: '100ms' },
      // With `on-failure`, a server that is stopped stays down until the administrator follows the remedy.
      restart_policy: { condition: this.tool === 'skep' ? 'on-failure' : 'any', delay: '100ms' },
      resources: { limits: { memory: '200M' } },
    }
    return JSON.stringify({
      version: '3.8',
      services: {
        [db.key]: {
          ...define(db, 'db', server),
          configs: [{ source: 'schema', target: '/docker-entrypoint-initdb.d/schema.sql' }],
        },
        [app.key]: define(app, this.tool === 'skep' ? './data' : app.source, server),
        [backup.key]: define(backup, 'dumps', { mode: 'replicated-job' }),
        cache: {
          image: images.busybox,
          command: ['sh', '-c', 'touch /cache/file; sleep 1000000'],
          stop_grace_period: '0s',
          labels: { cache: this.tool },
          volumes: [`${this.tool === 'skep' ? 'cache' : cacheDirectory}:/cache`],
          deploy: {
            ...server,
            restart_policy: { delay: '100ms' },
            labels: this.tool === 'skep' ? { 'skep.scratch': '/cache' } : {},
          },
        },
      },
      configs: { schema: { file: './schema.sql' } },
      volumes: {
        db: { name: db.source.replace(/-1$/, '-{{.Task.Slot}}') },
        dumps: { name: backup.source },
        cache: {},
      },
    })
  }
}
