import type { FastifyReply } from 'fastify'
import { Budget } from '../../env/budget.js'
import { sleep, type Env } from '../../env/env.js'
import { unansweredOn } from '../../env/http-limits.js'
import { socketOf } from '../../env/paced-socket.js'
import { SerialQueue } from '../../env/serial-queue.js'
import { ownTurn } from '../../env/turns.js'
import { apiLabel } from '../../model/discovery.js'
import { SwarmError } from '../../model/errors.js'
import { Filters } from '../../model/filters.js'
import type { Discovered } from '../../node/discovery/copy.js'
import type { Query } from '../http/query.js'
import { mayCall } from './roles.js'

/** A task with `skep.api=discover`, as the caller of a connection. */
export interface TaskCaller {
  readonly taskId: string
  /** Returns the redacted objects. Filters see only these, so they cannot reveal a hidden field. */
  readonly read: () => Promise<Discovered>
}

/** Tasks get 100 ms of event loop time per second on average, because this process may also be a manager. */
const timeShare = { perSecond: 100, burst: 1000 }
/** Estimates in ms for the work before and after the time that is measured. */
const costs = { request: 0.2, byte: 0.000_005 }
const limits = {
  /** Each value is compared with every object. */
  filterValues: 16,
  /** Docker's clients do not pipeline, but a request can arrive just before the previous response is finished. */
  pipelined: 2,
  /** For one task, including the requests of clients that have disconnected. */
  waiting: 128,
}
const cheapFilters = 'id name label mode role membership node.label service node desired-state'.split(' ')
/** For networks, `id` and `name` are regular expressions, which can be very slow. */
const networkFilters = ['driver', 'scope', 'label']

export const refusalOfTask = () =>
  new SwarmError(
    'PermissionDenied',
    `this task has the label ${apiLabel}=discover, so its socket only lists services, tasks, networks and nodes`,
  )

/** Admits the requests of tasks in turns, so that a flood from one delays another's request by at most one response. */
export class TaskRequests {
  readonly #env: Env
  readonly #budget: Budget
  readonly #turns = new SerialQueue()
  /** The requests of each task that has any. Only the first of them waits in `#turns`. */
  readonly #lines = new Map<string, { readonly queue: SerialQueue; waiting: number }>()

  constructor(env: Env) {
    this.#env = env
    this.#budget = new Budget(env, timeShare)
  }

  /**
   * Settles in the request's turn, with the objects that its route may read. Never settles if the connection closes first.
   * @throws {SwarmError} PermissionDenied; InvalidArgument for a filter; Unavailable; the errors of `read`.
   */
  admit(task: TaskCaller, operation: string, reply: FastifyReply): Promise<Discovered | undefined> {
    const line = this.#lines.get(task.taskId) ?? { queue: new SerialQueue(), waiting: 0 }
    const { socket } = reply.request.raw
    if (line.waiting >= limits.waiting || unansweredOn(socket) > limits.pipelined) {
      socket.destroy()
      throw new SwarmError('Unavailable', 'this task has too many open requests')
    }
    this.#lines.set(task.taskId, line)
    line.waiting++
    const checked = check(task, operation, reply)
    return new Promise((resolve) => {
      // A refusal waits for its turn, too.
      void Promise.allSettled([checked])
        .then(() => line.queue.run(() => this.#turns.run(() => this.#serve(reply, () => resolve(checked)))))
        .finally(() => --line.waiting === 0 && this.#lines.delete(task.taskId))
    })
  }

  async #serve({ raw: response }: FastifyReply, start: () => void): Promise<void> {
    const [env, budget, socket] = [this.#env, this.#budget, socketOf(response.req)]
    if (socket.destroyed) return
    await (budget.waitMs > 0 ? sleep(env, budget.waitMs) : ownTurn(env))
    const [startMs, startBytes] = [env.monotonicMs(), socket.bytesWritten]
    response.once('close', () => budget.spend((socket.bytesWritten - startBytes) * costs.byte))
    start()
    // The route waits for no I/O, so it has responded when no promise is left to continue.
    await new Promise((resolve) => process.nextTick(resolve))
    budget.spend(env.monotonicMs() - startMs + costs.request)
  }
}

async function check({ read }: TaskCaller, operation: string, { request, raw }: FastifyReply) {
  const { 'transfer-encoding': encoding, 'content-length': length = '0' } = request.headers
  const hasBody = encoding !== undefined || length !== '0'
  if (hasBody) raw.setHeader('Connection', 'close')
  if (hasBody || !mayCall('discover', operation)) throw refusalOfTask()
  if (/ \/(_ping|version)$/.test(operation)) return undefined
  const filters = Filters.parse(
    request.query as Query,
    operation === 'GET /networks' ? networkFilters : cheapFilters,
  )
  if (Object.values(filters.all).flat().length <= limits.filterValues) return read()
  throw new SwarmError(
    'InvalidArgument',
    `invalid filter: this socket accepts at most ${limits.filterValues} values`,
  )
}
