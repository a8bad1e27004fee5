// The `/containers` routes of the simulated engine, which imitates Docker's API without running real containers.
import { badRequest, SwarmError } from '../../../../model/errors.js'
import type { Filters } from '../../../../model/filters.js'
import type { LogMessage } from '../../../../model/logs/logs.js'
import { parseTime } from '../../../../model/text/time.js'
import { familiarReference } from '../images.js'
import type { SimContainer } from '../container.js'
import { simLogs } from '../logs.js'
import { signalName, type SimWorld } from '../world.js'
import {
  flag,
  json,
  jsonLine,
  noContent,
  notModified,
  type SimResponse,
  type SimRequest,
} from './response.js'
import { containerInspect, containerSummary } from './container-views.js'
import { readCreateBody } from './create-body.js'
import { parseFilters, nameMatches } from './filters.js'

const listFilters = [
  'ancestor',
  'before',
  'exited',
  'expose',
  'health',
  'id',
  'is-task',
  'isolation',
  'label',
  'name',
  'network',
  'publish',
  'since',
  'status',
  'volume',
]

export function mustFind(world: SimWorld, id: string): SimContainer {
  const container = world.find(id)
  if (container === undefined) throw new SwarmError('NotFound', `No such container: ${id}`)
  return container
}

/** `GET /containers/json` */
export function list(world: SimWorld, { query }: SimRequest): SimResponse {
  const filters = parseFilters(query, listFilters)
  // The engine is not in swarm mode, so it considers no container a task.
  if (filters.flag('is-task') === true) return json([])
  const limit = Number(query.get('limit') ?? 0)
  const all = flag(query, 'all') || limit > 0 || filters.has('status') || filters.has('exited')
  const nowMs = world.env.nowMs()
  const matches = filterBeforeAndSince(world, filters).filter(
    (container) => (all || container.state === 'running') && matchesList(filters, container),
  )
  const shown = limit > 0 ? matches.slice(0, limit) : matches
  return json(shown.map((container) => containerSummary(world, container, nowMs)))
}

/** Applies the `before` and `since` filters. Returns the newest container first. */
function filterBeforeAndSince(world: SimWorld, filters: Filters): readonly SimContainer[] {
  const containers = world.containers()
  const [before, since] = ['before', 'since'].map((key) =>
    filters.get(key).map((id) => containers.indexOf(mustFind(world, id))),
  )
  return containers.slice(Math.max(-1, ...(before ?? [])) + 1, Math.min(containers.length, ...(since ?? [])))
}

function matchesList(filters: Filters, container: SimContainer): boolean {
  const { spec } = container
  return (
    filters.any('id', (id) => container.id.startsWith(id)) &&
    filters.any('name', (name) => nameMatches(spec.name, name) || nameMatches(`/${spec.name}`, name)) &&
    filters.allows('status', container.state) &&
    filters.allows('health', container.health) &&
    filters.any('exited', (code) => container.state === 'exited' && container.exitCode === Number(code)) &&
    filters.any('volume', (volume) => spec.volumes.includes(volume)) &&
    filters.any('ancestor', (image) => isMadeFrom(container, image)) &&
    filters.any('network', (network) => spec.networks.includes(network)) &&
    matchesPorts(filters, container) &&
    filters.selectsLabels(spec.labels)
  )
}

/** Applies the `publish` (host port) and `expose` (container port) filters. One matching port is enough. */
function matchesPorts(filters: Filters, { publishedPorts }: SimContainer): boolean {
  if (!filters.has('publish') && !filters.has('expose')) return true
  const includes = (key: string, port: number, protocol: string) =>
    filters.get(key).some((value) => isInRange(value, port, protocol))
  return publishedPorts.some(
    ({ target, published, protocol }) =>
      includes('publish', published, protocol) || includes('expose', target, protocol),
  )
}

/** @param range `80`, `80/udp` or `8000-8080/tcp`. */
function isInRange(range: string, port: number, protocolOfPort: string): boolean {
  const [ports = '', protocol = 'tcp'] = range.split('/')
  const [first, last = first] = ports.split('-').map(Number)
  return (
    protocol === protocolOfPort && first !== undefined && last !== undefined && first <= port && port <= last
  )
}

function isMadeFrom({ spec }: SimContainer, image: string): boolean {
  if (spec.image === image || spec.imageId === image || spec.imageId.startsWith(`sha256:${image}`))
    return true
  const { repository, tag = '' } = familiarReference(image)
  return spec.image === `${repository}:${tag}` || spec.image.startsWith(`${repository}:${tag}@`)
}

/** `POST /containers/create` */
export function create(world: SimWorld, { query, body }: SimRequest): SimResponse {
  const config = readCreateBody(body)
  const name = query.get('name') ?? ''
  if (name !== '' && !/^\/?[a-zA-Z0-9][a-zA-Z0-9_.-]*$/.test(name)) {
    throw badRequest(`Invalid container name (${name}), only [a-zA-Z0-9][a-zA-Z0-9_.-] are allowed`)
  }
  const container = world.create(name.replace(/^\//, ''), () => config)
  return json({ Id: container.id, Warnings: [] }, 201)
}

export async function start(world: SimWorld, { ref }: SimRequest): Promise<SimResponse> {
  const container = mustFind(world, ref)
  if (container.state === 'running') return notModified
  checkNetworks(world, container)
  await container.start()
  return noContent
}

/** Throws NotFound if one of the container's networks is missing. Like Docker, we check at start, not at create. */
function checkNetworks({ networks }: SimWorld, { spec }: SimContainer): void {
  const missing = spec.networks.find((name) => !name.startsWith('container:') && !networks.find(name))
  if (missing !== undefined) throw new SwarmError('NotFound', `network ${missing} not found`)
}

export async function stop(world: SimWorld, { ref, query }: SimRequest): Promise<SimResponse> {
  const container = mustFind(world, ref)
  if (container.state !== 'running') return notModified
  await container.stop(parseTimeout(query))
  return noContent
}

export async function restart(world: SimWorld, { ref, query }: SimRequest): Promise<SimResponse> {
  const container = mustFind(world, ref)
  await container.stop(parseTimeout(query))
  await container.start()
  return noContent
}

function parseTimeout(query: URLSearchParams): number | undefined {
  const text = query.get('t')
  return text === null || text === '' || !Number.isInteger(Number(text)) ? undefined : Number(text)
}

export function kill(world: SimWorld, { ref: id, query }: SimRequest): SimResponse {
  const container = mustFind(world, id)
  if (container.state !== 'running') {
    throw new SwarmError(
      'AlreadyExists',
      `Cannot kill container: ${id}: Container ${container.id} is not running`,
    )
  }
  const signal = query.get('signal') ?? ''
  container.signal(signal === '' ? 'SIGKILL' : signalName(signal))
  return noContent
}

export function remove(world: SimWorld, { ref, query }: SimRequest): SimResponse {
  const container = mustFind(world, ref)
  world.remove(container, { force: flag(query, 'force'), volumes: flag(query, 'v') })
  return noContent
}

export function inspect(world: SimWorld, { ref }: SimRequest): SimResponse {
  return json(containerInspect(world, mustFind(world, ref)))
}

/** `POST /containers/{id}/wait`. The headers are sent at once, so that clients know that the wait has begun. */
export function wait(world: SimWorld, { ref, query, signal }: SimRequest): SimResponse {
  const container = mustFind(world, ref)
  const condition = query.get('condition') ?? ''
  const runsBefore = container.runs.length - (container.state === 'running' ? 1 : 0)
  const done = () => {
    if (container.state === 'removed') return true
    if (condition === 'removed') return false
    if (condition === 'next-exit') return container.runs.length > runsBefore && container.state === 'exited'
    return container.state !== 'running'
  }
  const ended = container.change.until(done, signal)
  async function* chunks(): AsyncGenerator<Buffer> {
    await ended
    yield jsonLine({ StatusCode: container.exitCode })
  }
  return { status: 200, contentType: 'application/json', stream: chunks() }
}

/** `GET /containers/{id}/logs` */
export function logs(world: SimWorld, { ref, query, signal }: SimRequest): SimResponse {
  const container = mustFind(world, ref)
  const stdout = flag(query, 'stdout')
  const stderr = flag(query, 'stderr')
  if (!stdout && !stderr) {
    throw badRequest('Bad parameters: you must choose at least one stream')
  }
  const tail = query.get('tail') ?? 'all'
  const sinceMs = timestampMs(query.get('since') ?? '')
  const untilMs = timestampMs(query.get('until') ?? '')
  const options = {
    follow: flag(query, 'follow'),
    stdout,
    stderr,
    ...(sinceMs !== undefined && { sinceMs }),
    ...(/^\d+$/.test(tail) && { tail: Number(tail) }),
  }
  const timestamps = flag(query, 'timestamps')
  const details = flag(query, 'details')
  const framed = container.spec.body().Tty !== true
  async function* chunks(): AsyncGenerator<Buffer> {
    for await (const messages of simLogs(world.env, container, options, signal)) {
      for (const message of messages) {
        if (untilMs !== undefined && Number(message.timestampNs / 1_000_000n) > untilMs) return
        yield logFrame(message, { timestamps, details, framed })
      }
    }
  }
  const contentType = framed
    ? 'application/vnd.docker.multiplexed-stream'
    : 'application/vnd.docker.raw-stream'
  return { status: 200, contentType, stream: chunks() }
}

/** Encodes a log message for the response, with an 8-byte frame header unless the container has a TTY. */
function logFrame(
  message: LogMessage,
  options: { timestamps: boolean; details: boolean; framed: boolean },
): Buffer {
  const time = options.timestamps ? `${rfc3339Nano(message.timestampNs)} ` : ''
  // Simulated messages have no log attributes, but with `details`, Docker writes the separating space anyway.
  const payload = Buffer.concat([Buffer.from(time + (options.details ? ' ' : '')), message.data])
  if (!options.framed) return payload
  const head = Buffer.alloc(8)
  head[0] = message.stream === 'stdout' ? 1 : 2
  head.writeUInt32BE(payload.length, 4)
  return Buffer.concat([head, payload])
}

/** Formats a timestamp with all nine fractional digits, as Docker's logs do. */
function rfc3339Nano(timestampNs: bigint): string {
  // oxlint-disable-next-line no-restricted-globals -- turns a given time into text, reads no clock
  const seconds = new Date(Number(timestampNs / 1_000_000n)).toISOString().slice(0, 19)
  return `${seconds}.${String(timestampNs % 1_000_000_000n).padStart(9, '0')}Z`
}

/** Parses Unix seconds (with an optional fraction) or RFC 3339. Returns undefined for an empty string and for `0`. */
export function timestampMs(text: string): number | undefined {
  if (text === '' || text === '0') return undefined
  const seconds = Number(text)
  return Number.isNaN(seconds) ? parseTime(text) : seconds * 1000
}

/** `POST /containers/prune` */
export function prune(world: SimWorld, { query }: SimRequest): SimResponse {
  const filters = parseFilters(query, ['label', 'label!', 'until'])
  const untilMs = filters.untilMs(world.env.nowMs())
  const gone = world
    .containers()
    .filter(
      ({ state, spec, createdAtMs }) =>
        state !== 'running' && createdAtMs <= untilMs && filters.selectsLabels(spec.labels),
    )
  for (const container of gone) world.remove(container, { force: false, volumes: false })
  return json({ ContainersDeleted: gone.length === 0 ? null : gone.map(({ id }) => id), SpaceReclaimed: 0 })
}
