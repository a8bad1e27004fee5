import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import { Dispatcher } from '../src/manager/dispatcher/index.js'
import { sleep, type Env } from '../src/env/env.js'
import { vxlanIdsOption, type Network, type Node, type Service, type Task } from '../src/model/objects.js'
import { TaskState } from '../src/model/task-state.js'
import type { Store } from '../src/store/store.js'
import {
  decodeManagerMessage,
  encodeMessage,
  protocolVersion,
  type Connection,
  type ManagerMessage,
} from '../src/wire/index.js'
import { storeOf } from './large-cluster.js'
import { below, quantile, type Row } from './lib/table.js'

const nodeCount = 1000
const networkCount = 1000
const tasksPerNetwork = 10
/** Services that publish a port. */
const publishedCount = 100
/** Containers that begin to serve, one after the other. */
const changeCount = 500
const changeEveryMs = 20
const pollMs = 50
const waitMs = 120_000

const meta = { version: 1, createdAtMs: 0, updatedAtMs: 0 }
const ingressId = 'ingress'

/** How long containers take from RUNNING to the tables of every node that needs them, and what that costs. */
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

/** Sees when each node has what it needs. */
class Watch {
  /** Sent to all nodes. */
  bytes = 0
  /** Nodes that have a complete set. */
  greeted = 0
  /** How long it took until all nodes knew of a container, for each that they know. */
  readonly delaysMs: number[] = []
  readonly #env: Env
  readonly #waiting = new Map<string, { readonly sinceMs: number; readonly nodeIds: Set<string> }>()

  constructor(env: Env) {
    this.#env = env
  }

  /** In the turn of the commit. */
  begin(taskId: string, nodeIds: Set<string>): void {
    this.#waiting.set(taskId, { sinceMs: this.#env.monotonicMs(), nodeIds })
  }

  serves(taskId: string, nodeId: string): void {
    const waiting = this.#waiting.get(taskId)
    if (waiting?.nodeIds.delete(nodeId) !== true || waiting.nodeIds.size > 0) return
    this.#waiting.delete(taskId)
    this.delaysMs.push(this.#env.monotonicMs() - waiting.sinceMs)
  }

  /** @throws {Error} when it takes minutes. */
  async until(isSo: () => boolean): Promise<void> {
    const endMs = this.#env.monotonicMs() + waitMs
    while (!isSo()) {
      if (this.#env.monotonicMs() > endMs) throw new Error('the nodes were not told of all containers')
      await sleep(this.#env, pollMs)
    }
  }
}

/** A node's end of its session, which has its tables in force at once. */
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
    this.#say(encodeMessage({ type: 'hello', protocol: protocolVersion, description: {}, dataPath }))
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
    // It never breaks.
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

/** Memory in use after garbage collection, which Node.js runs on demand only with a flag. The flag also works late. */
function memoryBytes(): number {
  setFlagsFromString('--expose-gc')
  runInNewContext('gc()')
  return process.memoryUsage().heapUsed
}
