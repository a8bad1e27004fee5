import { createServer, type IncomingMessage, type ServerResponse } from 'node:http'
import { Readable, type Duplex } from 'node:stream'
import { Budget } from '../env/budget.js'
import { sleep, type Env } from '../env/env.js'
import { limitRequests } from '../env/http-limits.js'
import { socketOf } from '../env/paced-socket.js'
import { SerialQueue } from '../env/serial-queue.js'
import { ownTurn } from '../env/turns.js'
import { findNode } from '../manager/control/lookup.js'
import { apiLabel } from '../model/discovery.js'
import { errorText, SwarmError } from '../model/errors.js'
import type { Node } from '../model/objects.js'
import type { Discovered } from '../node/discovery/copy.js'
import { mayCall } from './access/roles.js'
import { toNetworkInspect, toSummary } from './convert/network.js'
import { encodeNode } from './convert/node.js'
import { encodeService } from './convert/service.js'
import { encodeTask } from './convert/task.js'
import { visibleNetworks } from './find-network.js'
import { httpStatus } from './http/errors.js'
import { Filters } from '../model/filters.js'
import { parseQuery } from './http/query.js'
import { listSlices } from './http/response.js'
import { checkVersionRange, maxApiVersion, minApiVersion } from './http/versions.js'
import { selectNetworks } from './networks/match.js'
import { selectNodes } from './nodes.js'
import { selectServices } from './services/list.js'
import { selectTasks } from './tasks.js'

/** The only form of URL that the discovery socket serves. The raw URL must match: nothing is decoded or normalised. */
const allowedUrl = /^(?:\/v(?<version>\d+\.\d+))?\/(?<name>\w+)(?:\/(?<id>\w[\w.-]*))?(?:\?(?<query>.*))?$/

/** Discovery gets 100 ms of event loop time per second on average, because this process may also be a manager. */
const timeShare = { perSecond: 100, burst: 1000 }
/** Estimated overhead in ms, per request and per object returned. Added to the measured time for rate limiting. */
const costs = { request: 0.2, object: 0.005 }
/** Limits the filter values per request, because each value is compared with every object. */
const maxFilterValues = 16
/**
 * Maximum requests in flight per connection. It is 2 because a request can arrive just before the previous response is
 * finished, even though Docker clients do not pipeline.
 */
const maxPipelined = 2
/** The maximum number of queued requests of one task, including those whose clients have disconnected. */
const maxWaiting = 128

/** Computes a response, and sends it. @returns the number of objects in it. */
type Responder = (response: ServerResponse) => number

/**
 * Creates the read-only API server for tasks with `skep.api=discover`. It cannot reach the engine and shares no routes
 * with the full API, so a route added there is never exposed here. The tasks take turns, so a flood from one of them
 * delays another's request by at most one response.
 * @param read returns the redacted objects. Filters see only these, so they cannot reveal a hidden field.
 * @returns a function that serves a connection of a task.
 */
export function discoveryApi(
  env: Env,
  skepVersion: string,
  read: () => Promise<Discovered>,
): (socket: Duplex, taskId: string) => void {
  const budget = new Budget(env, timeShare)
  const queue = new SerialQueue()
  const taskOf = new WeakMap<Duplex, string>()
  /** The requests of each task that has any. Only the first of them waits in `queue`. */
  const lines = new Map<string, { readonly queue: SerialQueue; waiting: number }>()

  async function serve(
    request: IncomingMessage,
    response: ServerResponse,
    respond: Responder,
  ): Promise<void> {
    await queue.run(async () => {
      if (request.socket.destroyed) return
      await (budget.waitMs > 0 ? sleep(env, budget.waitMs) : ownTurn(env))
      const startMs = env.monotonicMs()
      let objects = 0
      try {
        objects = respond(response)
      } catch (error) {
        failure(error)(response)
      }
      budget.spend(env.monotonicMs() - startMs + costs.request + objects * costs.object)
    })
  }

  // This server has no `upgrade` listener, so clients can never hijack a connection.
  const server = createServer({ keepAliveTimeout: 0 }, (request, response) => {
    const taskId = taskOf.get(socketOf(request)) ?? ''
    const line = lines.get(taskId) ?? { queue: new SerialQueue(), waiting: 0 }
    if (line.waiting >= maxWaiting) {
      request.socket.destroy()
      return
    }
    lines.set(taskId, line)
    line.waiting++
    response.setHeader('Api-Version', maxApiVersion).setHeader('Ostype', 'linux')
    response.setHeader('Content-Type', 'application/json')
    if (!isPlain(request)) response.setHeader('Connection', 'close')
    void route(request, skepVersion, read)
      .catch(failure)
      .then((respond) => line.queue.run(() => serve(request, response, respond)))
      .finally(() => --line.waiting === 0 && lines.delete(taskId))
  })
  limitRequests(server, { maxPipelined, allowHalfOpen: true })
  // Node.js enforces request timeouts only after the `listening` event, and this server never listens itself.
  server.emit('listening')
  return (socket, taskId) => {
    taskOf.set(socket, taskId)
    server.emit('connection', socket)
  }
}

/** False if the request has a body or an `Upgrade` header. */
function isPlain({ headers }: IncomingMessage): boolean {
  const { upgrade, 'transfer-encoding': encoding, 'content-length': length = '0' } = headers
  return upgrade === undefined && encoding === undefined && length === '0'
}

/**
 * Routes a request to the function that responds to it.
 * @throws {SwarmError} PermissionDenied if the request is not allowed; any error from `read`.
 */
async function route(
  request: IncomingMessage,
  skepVersion: string,
  read: () => Promise<Discovered>,
): Promise<Responder> {
  const { version = maxApiVersion, name, id, query = '' } = allowedUrl.exec(request.url ?? '')?.groups ?? {}
  const operation = `${request.method} /${name}${id === undefined ? '' : '/:id'}`
  if (name === undefined || !mayCall('discover', operation) || !isPlain(request)) {
    const text = `this task has the label ${apiLabel}=discover, so its socket only lists services, tasks, networks and nodes`
    throw new SwarmError('PermissionDenied', text)
  }
  checkVersionRange(version)
  if (name === '_ping') return (response) => one(response.setHeader('Content-Type', 'text/plain'), 'OK')
  if (name === 'version') {
    const versions = { Version: skepVersion, ApiVersion: maxApiVersion, MinAPIVersion: minApiVersion }
    return (response) =>
      one(response, JSON.stringify({ Platform: { Name: `Skep ${skepVersion}` }, ...versions, Os: 'linux' }))
  }
  const discovered = await read()
  if (id !== undefined)
    return (response) => one(response, nodeEncoder(discovered)(findNode(discovered.view, id)))
  return (response) => sendSelected(response, discovered, name, query)
}

/** Sends the objects of type `name` that match the query's filters. @throws {SwarmError} for an invalid filter. */
function sendSelected(response: ServerResponse, discovered: Discovered, name: string, query: string): number {
  const { view } = discovered
  if (name === 'nodes') {
    const filters = parseFilters(query, ['id', 'name', 'role', 'membership', 'label', 'node.label'])
    return list(response, selectNodes(view.nodes.list(), filters), nodeEncoder(discovered))
  }
  if (name === 'services') {
    const filters = parseFilters(query, ['id', 'name', 'mode', 'label'])
    return list(response, selectServices(view.services.list(), filters), encodeService)
  }
  if (name === 'networks') {
    // The `id` and `name` filters are not accepted, because they are regular expressions, which can be very slow.
    const filters = parseFilters(query, ['driver', 'scope', 'label'])
    const networks = selectNetworks(
      visibleNetworks(view).map((network) => toNetworkInspect(network)),
      filters,
    )
    return list(response, networks, (network) => Buffer.from(JSON.stringify(toSummary(network))))
  }
  const filters = parseFilters(query, ['id', 'name', 'service', 'node', 'desired-state', 'label'])
  const tasks = selectTasks(view, filters, ({ serviceId }) => view.services.get(serviceId)?.spec.Labels)
  return list(response, tasks, (task) => encodeTask(task, (id) => view.networks.get(id)))
}

function nodeEncoder({ managers }: Discovered): (node: Node) => Buffer {
  const statusOf = ({ id }: Node) => managers.find(({ nodeId }) => nodeId === id)
  return (node) => encodeNode(node, statusOf(node))
}

/** Parses the `filters` parameter. @throws {SwarmError} InvalidArgument if it is invalid or has too many values. */
function parseFilters(query: string, accepted: readonly string[]): Filters {
  const filters = Filters.parse(parseQuery(query), accepted)
  if (Object.values(filters.all).flat().length <= maxFilterValues) return filters
  throw new SwarmError(
    'InvalidArgument',
    `invalid filter: this socket accepts at most ${maxFilterValues} values`,
  )
}

function one(response: ServerResponse, body: string | Buffer): number {
  response.end(body)
  return 1
}

function list<T>(response: ServerResponse, objects: readonly T[], encode: (object: T) => Buffer): number {
  Readable.from(listSlices(objects, encode), { objectMode: false })
    .on('error', (error) => response.destroy(error))
    .pipe(response)
  return objects.length
}

function failure(error: unknown): Responder {
  return (response) => {
    response.statusCode = httpStatus(error)
    return one(response, `${JSON.stringify({ message: errorText(error) })}\n`)
  }
}
