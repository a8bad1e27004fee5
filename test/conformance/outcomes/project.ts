// Generates a Compose project or a stack from kinds of services and their usual settings.
import { registryHost } from '../../lib/hosts/server.js'
import type { Dice } from '../../lib/fakes/dice.js'

export type Rival = 'compose' | 'swarm'

/** The image of each kind. A `setup` ends once. A `batch` is a worker that ends with 0, and counts on its restart. */
const images = {
  site: 'server',
  database: 'store',
  broker: 'store',
  worker: 'tool',
  batch: 'tool',
  setup: 'tool',
}
export type Kind = keyof typeof images

/** Values are YAML as a user types it, because the spelling is part of the scene. */
type Keys = Record<string, string>

export interface Service {
  /** Also the service's name. */
  readonly kind: Kind
  tag: string
  replicas: number
  /** Whether it has a replica on each node. */
  isSpread: boolean
  /** Where clients ask for a site, whether or not the port is published. */
  readonly port: number
  readonly keys: Keys
  readonly environment: Keys
  readonly deploy: Keys
  readonly volumes: string[]
  /** Its part of the override file. */
  readonly override: Keys
}

export interface Project {
  readonly name: string
  readonly rival: Rival
  readonly services: readonly Service[]
  /** The text of the mounted configuration file. */
  configuration: string
  /** Whether the override file takes its values from YAML anchors. */
  readonly hasAnchors: boolean
}

export const scalars = [
  'plain',
  '"a b"',
  '8080',
  '1234567890123456789',
  '1.10',
  '0755',
  '1e3',
  'yes',
  '"$$5"',
  '"${UNSET:-x}"',
]

export const ends = ({ kind }: Service): boolean => kind === 'setup' || kind === 'batch'
export const hasData = ({ kind, volumes }: Service): boolean =>
  images[kind] === 'store' || volumes.some((mount) => mount.endsWith(':/data'))
export const imageOf = ({ kind, tag }: Service): string => `${registryHost}/${images[kind]}:${tag}`

/** Docker's routing mesh needs IPVS, which not every kernel has. So stacks publish their ports in host mode. */
export function portsOf(rival: Rival, published: number, target = '80'): string {
  return rival === 'compose'
    ? `["${published}:${target}"]`
    : `[{ published: ${published}, target: ${target}, mode: host }]`
}

/** @param isFull gives the project at least a site and a database. */
export function generateProject(dice: Dice, rival: Rival, number: number, isFull: boolean): Project {
  const some = () => dice.pick(['site', 'site', 'site', 'database', 'database', 'broker', 'worker', 'setup'])
  const kinds = new Set<Kind>(isFull ? ['site', 'database', some()] : [some(), some()])
  if (dice.chance(rival === 'swarm' ? 0.15 : 0.05)) kinds.add('batch')
  const services = [...kinds].map((kind) => generateService(dice, rival, kind, 8000 + number))
  connect(dice, rival, services)
  return { name: `s${number}`, rival, services, configuration: 'first', hasAnchors: dice.chance(0.5) }
}

function generateService(dice: Dice, rival: Rival, kind: Kind, port: number): Service {
  const service: Service = {
    kind,
    tag: '1',
    replicas: 1,
    isSpread: false,
    port,
    keys: {},
    deploy: {},
    volumes: [],
    override: {},
    environment: { VALUE: dice.pick(scalars), PASSWORD: 'dev' },
  }
  const { keys, environment, volumes } = service
  if (dice.chance(images[kind] === 'store' ? 0.9 : kind === 'site' ? 0.2 : 0)) {
    if (dice.chance(0.5)) volumes.push(`${kind}-logs:/logs`)
    volumes.push(`${rival === 'compose' && dice.chance(0.3) ? './' : ''}${kind}-data:/data`)
  }
  if (kind === 'site' && dice.chance(rival === 'compose' ? 0.85 : 0.5)) keys['ports'] = portsOf(rival, port)
  if (!ends(service) && kind !== 'worker') {
    if (dice.chance(0.2)) environment['WARM_UP'] = '2'
    const interval = dice.chance(0.9) ? ', interval: 4s' : ''
    if (dice.chance(0.2)) keys['healthcheck'] = `{ test: "netstat -ltn | grep -q :::"${interval} }`
  }
  if (dice.chance(0.15)) keys['hostname'] = `my-${kind}`
  if (dice.chance(0.15)) keys['secrets'] = '[key]'
  if (dice.chance(0.15)) keys['stop_grace_period'] = '1m30s'
  if (dice.chance(0.1)) keys['read_only'] = 'true'
  if (!hasData(service)) {
    if (dice.chance(0.2)) keys['user'] = '"1000"'
    if (!ends(service) && keys['ports'] === undefined && dice.chance(0.25)) service.replicas = 2
  }
  if (rival === 'compose') addComposeSettings(dice, service)
  else addSwarmSettings(dice, service)
  return service
}

function addComposeSettings(dice: Dice, { kind, keys, volumes, override }: Service): void {
  if ('user' in keys && 'secrets' in keys) keys['secrets'] = '[{ source: key, mode: 0400 }]'
  const policies = kind === 'setup' ? ['"no"', '"no"', 'on-failure'] : ['always', 'unless-stopped']
  if (kind === 'batch' || dice.chance(0.7)) keys['restart'] = dice.pick(policies)
  if (dice.chance(0.25)) volumes.push(`./app.conf:/etc/app.conf${dice.pick([':ro', ':ro', ''])}`)
  if (dice.chance(0.15)) keys['mem_limit'] = dice.pick(['512m', '1G', '0.5g', '.5g', '536870912'])
  if (dice.chance(0.25))
    override['environment'] = dice.pick([
      '[PASSWORD]',
      '{ PASSWORD: }',
      '[PASSWORD=other]',
      '{ PASSWORD: "${PASSWORD}" }',
    ])
  if (keys['ports'] !== undefined && dice.chance(0.25))
    override['ports'] = dice.pick(['!reset []', '!reset []', '!override []', '[]'])
  if (keys['healthcheck'] !== undefined && dice.chance(0.4))
    override['healthcheck'] = dice.pick(['{ retries: 10 }', '{ timeout: 1d }', '{ start_period: 1m }'])
}

/** Each service gets a placement that leaves the scheduler no choice, so that an outage hits the same tasks in both swarms. */
function addSwarmSettings(dice: Dice, service: Service): void {
  const { kind, keys, deploy } = service
  deploy['endpoint_mode'] = 'dnsrr'
  service.isSpread = !hasData(service) && !ends(service) && dice.chance(0.3)
  if (service.isSpread) {
    service.replicas = 3
    if (dice.chance(0.3)) deploy['mode'] = 'global'
    else if (keys['ports'] === undefined) deploy['placement'] = '{ max_replicas_per_node: 1 }'
  } else {
    const label = dice.chance(hasData(service) ? 0.7 : 0.2) ? 'pinned' : 'pool'
    deploy['placement'] = `{ constraints: [node.labels.${label}==yes] }`
  }
  if (kind === 'setup') deploy['restart_policy'] = `{ condition: ${dice.pick(['none', 'on-failure'])} }`
  else if (kind !== 'batch' && dice.chance(kind === 'worker' ? 0.8 : 0.4)) {
    const policies = [
      'delay: 1s',
      'condition: none',
      ...(kind === 'worker' ? [] : ['delay: 2s, max_attempts: 10']),
    ]
    deploy['restart_policy'] = `{ ${dice.pick(policies)} }`
  }
  const canOverlap = !hasData(service) && !service.isSpread && keys['ports'] === undefined
  if (!ends(service) && dice.chance(0.5))
    deploy['update_config'] =
      `{ ${dice.pick(['failure_action: rollback', canOverlap ? 'order: start-first' : 'parallelism: 2'])} }`
  if (dice.chance(0.15)) deploy['resources'] = '{ limits: { memory: 512M }, reservations: { memory: 64M } }'
}

/** Lets the site use the database, and each service wait for those that it needs. */
function connect(dice: Dice, rival: Rival, services: readonly Service[]): void {
  const order: readonly Kind[] = ['database', 'broker', 'setup', 'site', 'worker', 'batch']
  const isShared = rival === 'compose' && dice.chance(0.3)
  for (const { kind, keys, environment } of services) {
    const needed = services.filter((other) => order.indexOf(other.kind) < order.indexOf(kind))
    if (kind === 'site' && needed.some((other) => other.kind === 'database'))
      environment['BACKEND'] = 'database'
    if (isShared) keys['networks'] = '[default, shared]'
    if (rival === 'swarm' || needed.length === 0 || dice.chance(0.5)) continue
    const conditionOf = (other: Service) =>
      other.kind === 'setup' ? 'completed_successfully' : 'healthcheck' in other.keys ? 'healthy' : 'started'
    keys['depends_on'] =
      `{ ${needed.map((other) => `${other.kind}: { condition: service_${conditionOf(other)} }`).join(', ')} }`
  }
}

const entries = (keys: Keys) => Object.entries(keys).map(([key, value]) => `${key}: ${value}`)
const flow = (keys: Keys) => `{ ${entries(keys).join(', ')} }`
const block = (name: string, lines: readonly string[]) =>
  lines.length === 0 ? [] : [`${name}:`, ...lines.map((line) => `  ${line}`)]

/** Returns the text of each file in the project's directory. */
export function filesOf(project: Project): Readonly<Record<string, string>> {
  const { name, services } = project
  const volumes = services.flatMap((service) =>
    service.volumes.flatMap((mount) => /^[\w-]+/.exec(mount) ?? []),
  )
  const uses = (key: string) => services.some(({ keys }) => key in keys)
  const main = [
    ...block(
      'services',
      services.flatMap((service) => block(service.kind, entries(keysOf(name, service)))),
    ),
    ...block(
      'volumes',
      volumes.map((volume) => `${volume}: { labels: { scene: ${name} } }`),
    ),
    ...(uses('secrets') ? ['secrets: { key: { file: key.txt } }'] : []),
    ...(uses('networks') ? ['networks: { shared: { external: true } }'] : []),
  ]
  const override = overrideOf(project)
  return {
    'compose.yaml': main.join('\n'),
    ...(override !== '' && { 'compose.override.yaml': override }),
    '.env': 'PASSWORD=prod',
    'app.conf': project.configuration,
    'key.txt': 'secret',
  }
}

function keysOf(project: string, service: Service): Keys {
  const { kind, replicas, volumes } = service
  const deploy = {
    ...service.deploy,
    ...(replicas !== 1 && !('mode' in service.deploy) && { replicas: String(replicas) }),
  }
  return {
    image: imageOf(service),
    command: `/program ${kind} ${project}_${kind}`,
    environment: flow(service.environment),
    ...service.keys,
    ...(volumes.length > 0 && { volumes: JSON.stringify(volumes) }),
    ...(entries(deploy).length > 0 && { deploy: flow(deploy) }),
  }
}

function overrideOf({ services, hasAnchors }: Project): string {
  const anchors: string[] = []
  const parts = services.flatMap(({ kind, override }) => {
    if (!hasAnchors) return block(kind, entries(override))
    anchors.push(
      ...Object.entries(override).map(([key, value]) => `x-${kind}-${key}: &${kind}-${key} ${value}`),
    )
    return block(
      kind,
      Object.keys(override).map((key) => `${key}: *${kind}-${key}`),
    )
  })
  return [...anchors, ...block('services', parts)].join('\n')
}
