import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import { Dispatcher } from '../src/manager/dispatcher/index.js'
import { sleep, type Env } from '../src/env/env.js'
import { epoch } from '../src/model/cluster/data-format.js'
import { vxlanIdsOption, type Network, type Node, type Service, type Task } from '../src/model/objects.js'
import { TaskState } from '../src/model/tasks/task-state.js'
import type { Store } from '../src/store/store.js'
import {
  decodeManagerMessage,
  encodeMessage,
  type Connection,
  type ManagerMessage,
} from '../src/wire/index.js'
import { storeOf } from './large-cluster.js'
import { below, quantile, type Row } from './lib/table.js'

const nodeCount = 1000
const networkCount = 1000
const tasksPerNetwork = 10
/** The number of services that publish a port. */
const publishedCount = 100
/** The number of containers that start serving during the measurement, one after the other. */
const changeCount = 500
const changeEveryMs = 20
const pollMs = 50
const waitMs = 120_000

const meta = { version: 1, createdAtMs: 0, updatedAtMs: 0 }
const ingressId = 'ingress'

/**
 * Measures how long it takes until a RUNNING container is in the network tables of every node that needs it. Also
 * measures the traffic and memory for that.
 */
export async function measureNetworkControl(env: Env): Promise<readonly Row[]> {
  const store = clusterStore(env)
  const before = memoryBytes()
  const dispatcher = new Dispatcher(env, store, { managerId: 'manager' })
  dispatcher.start()
  const watch = new Watch(env)
  for (const { id } of store.view.nodes.list()) {
    const agent = new Agent(env, id, watch)
    dispatcher.accept(agent, { nodeId: id }, '192.0.2.1')
    agent.greet()
  }
  await watch.until(() => watch.greeted === nodeCount)
  const memory = memoryBytes() - before
  watch.bytes = 0
  const starting = store.view.tasks.list().filter(({ status }) => status.state === TaskState.Starting)
  for (const task of starting) {
    await Promise.all([serve(store, task, watch), sleep(env, changeEveryMs)])
  }
  await watch.until(() => watch.delaysMs.length === changeCount)
  await dispatcher.close()
  const delays = watch.delaysMs.toSorted((a, b) => a - b)
  return [
    below(200, 'container serves on all nodes, p50', 'ms', quantile(delays, 0.5)),
    below(1000, 'container serves on all nodes, p99', 'ms', quantile(delays, 0.99)),
    below(100, 'sent for each change, all nodes', 'kB', watch.bytes / changeCount / 1000),
    below(200, 'memory of tables and sessions', 'MB', memory / 1e6),
  ]
}

async function serve(store: Store, { id, networks }: Task, watch: Watch): Promise<void> {
  const status = { state: TaskState.Running, timestampMs: 0, message: '' }
  await store.update((tx) => void tx.update('tasks', id, { status }))
  const peers = new Set(
    networks.some(({ networkId }) => networkId === ingressId)
      ? store.view.nodes.list().map((node) => node.id)
      : networks.flatMap(({ networkId }) =>
          store.view.tasks.by('network', networkId).flatMap((task) => task.nodeId ?? []),
        ),
  )
  watch.begin(id, peers)
}

/** Records when all nodes that need a container have received it. */
class Watch {
  /** The total size of the network tables that were sent to all nodes. */
  bytes = 0
  /** The number of nodes that have received their complete tables. */
  greeted = 0
  /** For each container, how long it took until all nodes that need it knew it. */
  readonly delaysMs: number[] = []
  readonly #env: Env
  readonly #waiting = new Map<string, { readonly sinceMs: number; readonly nodeIds: Set<string> }>()

  constructor(env: Env) {
    this.#env = env
  }

  /** Starts the clock for a task. Call it in the same turn of the event loop as the commit. */
  begin(taskId: string, nodeIds: Set<string>): void {
    this.#waiting.set(taskId, { sinceMs: this.#env.monotonicMs(), nodeIds })
  }

  serves(taskId: string, nodeId: string): void {
    const waiting = this.#waiting.get(taskId)
    if (waiting?.nodeIds.delete(nodeId) !== true || waiting.nodeIds.size > 0) return
    this.#waiting.delete(taskId)
    this.delaysMs.push(this.#env.monotonicMs() - waiting.sinceMs)
  }

  /**
   * Polls until a condition is true.
   * @throws {Error} after `waitMs`.
   */
  async until(condition: () => boolean): Promise<void> {
    const endMs = this.#env.monotonicMs() + waitMs
    while (!condition()) {
      if (this.#env.monotonicMs() > endMs) throw new Error('the nodes were not told of all containers')
      await sleep(this.#env, pollMs)
    }
  }
}

/** A fake agent's end of a session. It acknowledges network tables at once. */
class Agent implements Connection {
  readonly bufferedAmount = 0
  readonly #env: Env
  readonly #nodeId: string
  readonly #watch: Watch
  #cancelBeat: () => void = () => undefined
  #say: (data: string) => void = () => undefined

  constructor(env: Env, nodeId: string, watch: Watch) {
    this.#env = env
    this.#nodeId = nodeId
    this.#watch = watch
  }

  greet(): void {
    const dataPath = { addr: '', simulated: true } as const
    this.#say(encodeMessage({ type: 'hello', protocol: epoch, description: {}, dataPath }))
  }

  send(data: string | Uint8Array): void {
    if (typeof data !== 'string') return
    const message = decodeManagerMessage(data)
    if (message?.type === 'network-tables') this.#take(message, Buffer.byteLength(data))
    else if (message?.type === 'session') this.#beat()
    else if (message?.type === 'heartbeat')
      this.#cancelBeat = this.#env.after(message.periodMs, () => this.#beat())
  }

  close(): void {
    this.#cancelBeat()
  }

  onMessage(listener: (data: string | Buffer) => void): void {
    this.#say = (data) => setImmediate(listener, data)
  }

  onClose(): void {
    // This fake connection never closes by itself.
  }

  #beat(): void {
    this.#say(encodeMessage({ type: 'heartbeat' }))
  }

  #take(message: Extract<ManagerMessage, { readonly type: 'network-tables' }>, bytes: number): void {
    this.#watch.bytes += bytes
    if (message.kind === 'complete') this.#watch.greeted++
    for (const { endpoints } of message.networks)
      for (const { id, serving } of endpoints) if (serving) this.#watch.serves(id, this.#nodeId)
    this.#say(encodeMessage({ type: 'network-ack', revision: message.revision }))
  }
}

function clusterStore(env: Env): Store {
  const nodes = Array.from({ length: nodeCount }, (_, at): Node => {
    const status = { state: 'ready' as const, message: '', addr: '192.0.2.1' }
    return { ...meta, id: `node${at}`, index: at + 1, spec: { Role: 'worker' }, role: 'worker', status }
  })
  const networks = Array.from({ length: networkCount + 1 }, (_, at): Network => {
    const id = at === 0 ? ingressId : `network${at}`
    const driverState = { name: 'overlay', options: { [vxlanIdsOption]: String(4096 + at) } }
    return { ...meta, id, spec: { Name: id, Driver: 'overlay', Ingress: at === 0 }, driverState }
  })
  const services = networks.slice(1).map(({ id: networkId }, at): Service => {
    const isPublished = at < publishedCount
    const networkIds = isPublished ? [ingressId, networkId] : [networkId]
    const virtualIPs = networkIds.map((id) => ({ networkId: id, addr: '10.0.0.2/24' }))
    const ports = isPublished ? [{ Protocol: 'tcp', TargetPort: 80, PublishedPort: 30_000 + at }] : []
    const spec = { Name: `service${at}`, TaskTemplate: { Networks: [{ Target: networkId }] } }
    return { ...meta, id: `service${at}`, spec, specVersion: 1, endpoint: { spec: {}, ports, virtualIPs } }
  })
  const tasks = services.flatMap((service, at) =>
    Array.from({ length: tasksPerNetwork }, (_, slot): Task => {
      const isStarting = slot === 0 && at % (networkCount / changeCount) === 0
      return {
        ...meta,
        id: `task${at}.${slot}`,
        serviceId: service.id,
        nodeId: `node${(at * 7 + slot * 101) % nodeCount}`,
        spec: service.spec.TaskTemplate ?? {},
        slot: slot + 1,
        serviceAnnotations: { name: service.id, labels: {} },
        status: { state: isStarting ? TaskState.Starting : TaskState.Running, timestampMs: 0, message: '' },
        desiredState: TaskState.Running,
        networks: (service.endpoint?.virtualIPs ?? []).map(({ networkId }) => ({
          networkId,
          addresses: [`10.0.0.${slot + 3}/24`],
          aliases: [],
        })),
      }
    }),
  )
  return storeOf(env, { nodes, networks, services, tasks })
}

/**
 * Returns the heap size after a garbage collection. `gc()` needs the flag `--expose-gc`, which can also be set at run
 * time.
 */
function memoryBytes(): number {
  setFlagsFromString('--expose-gc')
  runInNewContext('gc()')
  return process.memoryUsage().heapUsed
}
