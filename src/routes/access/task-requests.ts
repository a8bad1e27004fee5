// A task with the label `skep.api=discover`, such as Traefik, gets a restricted Docker socket that only lists redacted
// services, tasks, networks and nodes. This file admits the requests on that socket, and limits the load that they
// cause.

import type { FastifyReply } from 'fastify'
import type { Env } from '../../env/env.js'
import { hasBody, countPendingResponses } from '../../env/http-limits.js'
import { addTo } from '../../env/maps.js'
import { getSocket } from '../../env/paced-socket.js'
import { TimeShares } from '../../env/time-shares.js'
import { apiLabel } from '../../model/services/discovery.js'
import { SwarmError } from '../../model/errors.js'
import { Filters } from '../../model/filters.js'
import type { View } from '../../store/schema.js'
import type { ManagerStatus } from '../backend.js'
import type { Query } from '../http/query.js'
import { mayCall } from './roles.js'
import { networkOperations } from '../schema/networks.js'
import { systemOperations } from '../schema/system.js'
import type { RouteDefinition } from '../schema/operation.js'

/** The swarm's state as tasks may read it. In `view`, the tables of hidden objects are empty. */
export interface Discovered {
  readonly view: View
  readonly managers: readonly (ManagerStatus & { readonly nodeId: string })[]
}

/** A task with `skep.api=discover`, as the caller of a connection. */
export interface TaskCaller {
  readonly taskId: string
  /** Returns the redacted objects. Filters see only these, so they cannot reveal a hidden field. */
  readonly read: () => Promise<Discovered>
}

/** Tasks get 100 ms of event loop time per second on average, because this process may also be a manager. */
const timeShare = { perSecond: 100, burst: 1000 }
/** Estimated time in ms for the work that is not measured: parsing a request, and sending each byte of the response. */
const costs = { request: 0.2, byte: 0.000_005 }
const limits = {
  /** Limits the values in a request's filters, because each is compared with every object. */
  filterValues: 16,
  /** Docker's clients do not pipeline, but a request can arrive just before the previous response is finished. */
  pipelined: 2,
  /** For one task, including the requests of clients that have disconnected. */
  waiting: 128,
}
const cheapFilters = 'id name label mode role membership node.label service node desired-state'.split(' ')
/** For networks, `id` and `name` are regular expressions, which can be very slow. */
const networkFilters = ['driver', 'scope', 'label']
/** These routes read no objects. */
const daemonInfoRoutes = new Set<RouteDefinition>([
  systemOperations.ping,
  systemOperations.pingHead,
  systemOperations.version,
])

export const createTaskRefusal = () =>
  new SwarmError(
    'PermissionDenied',
    `this task has the label ${apiLabel}=discover, so its socket only lists services, tasks, networks and nodes`,
  )

/** Serves the requests of tasks round-robin, so that a flood from one task delays another by at most one response. */
export class TaskRequests {
  readonly #shares: TimeShares
  /** The number of waiting requests of each task that has any. */
  readonly #waiting = new Map<string, number>()

  constructor(env: Env) {
    this.#shares = new TimeShares(env, timeShare)
  }

  /**
   * Settles in the request's turn, with the objects that its route may read. Never settles if the connection closes first.
   * @throws {SwarmError} PermissionDenied; InvalidArgument for a filter; Unavailable; the errors of `read`.
   */
  admit(task: TaskCaller, definition: RouteDefinition, reply: FastifyReply): Promise<Discovered | undefined> {
    const { taskId } = task
    const { raw: request } = reply.request
    const waiting = this.#waiting.get(taskId) ?? 0
    if (waiting >= limits.waiting || countPendingResponses(request.socket) > limits.pipelined) {
      request.socket.destroy()
      throw new SwarmError('Unavailable', 'this task has too many open requests')
    }
    this.#waiting.set(taskId, waiting + 1)
    const share = this.#shares.of(taskId)
    const socket = getSocket(request)
    const checked = check(task, definition, reply)
    return new Promise((resolve) => {
      // The route waits for no I/O, so it responds within this turn.
      const serve = () => {
        addTo(this.#waiting, taskId, -1)
        share.spend(costs.request)
        if (socket.destroyed) return
        const startBytes = socket.bytesWritten
        reply.raw.once('close', () => share.spend((socket.bytesWritten - startBytes) * costs.byte))
        resolve(checked)
      }
      // A refusal waits for its turn, too.
      void Promise.allSettled([checked]).then(() => share.defer(serve))
    })
  }
}

async function check({ read }: TaskCaller, definition: RouteDefinition, { request, raw }: FastifyReply) {
  if (hasBody(request.raw)) raw.setHeader('Connection', 'close')
  if (hasBody(request.raw) || !mayCall('discover', definition)) throw createTaskRefusal()
  if (daemonInfoRoutes.has(definition)) return undefined
  const accepted = definition === networkOperations.list ? networkFilters : cheapFilters
  const filters = Filters.parse(request.query as Query, accepted)
  if (Object.values(filters.all).flat().length > limits.filterValues)
    throw new SwarmError(
      'InvalidArgument',
      `invalid filter: this socket accepts at most ${limits.filterValues} values`,
    )
  return read()
}
