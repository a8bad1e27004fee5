import { TestCluster, type ClusterNode, type ClusterOptions } from '../../../lib/cluster/cluster.js'
import { eventually, waitTimeoutMs } from '../../../lib/eventually.js'
import type { Host } from '../../../lib/hosts/host.js'
import { seededRandom } from '../../../lib/fakes/simulated-env.js'
import { addRegister, Client, create, verify } from './clients.js'
import type { Damage, Fault } from './faults.js'
import { History } from './history.js'

const managerCount = 3
const workerCount = 2
const nodeCount = managerCount + workerCount
const replicas = 4
const registerCount = 3

/** The results of one round. Times are milliseconds since the fault. */
export interface Round {
  readonly number: number
  readonly fault: Fault
  /** Time until any working manager acknowledged a write that began after the fault. */
  readonly writableMs: number
  /** Time until every working manager acknowledged a write that began after the fault. */
  readonly writableEverywhereMs: number
  /** Time until all tasks of the dead worker ran on other nodes. */
  readonly tasksElsewhereMs?: number
  readonly responded: number
  readonly refused: number
  /** A remark about how the cluster was repaired. */
  readonly note?: string
}

export interface LabOptions extends Pick<ClusterOptions, 'program'> {
  readonly random: () => number
  /** Whether each node has its own network and disk. Otherwise, all nodes use 127.0.0.x. */
  readonly isolated: boolean
  /** The longest time for which a fault is held, in addition to waiting for recovery. */
  readonly holdMs: number
  /** The time between two requests of a client. */
  readonly pauseMs: number
}

interface ListedNode {
  readonly ID: string
  readonly Description: { readonly Hostname: string }
  readonly Status: { readonly State: string }
  readonly ManagerStatus?: { readonly Leader?: boolean; readonly Reachability: string }
}

interface ListedTask {
  readonly NodeID?: string
  readonly Slot: number
  readonly Status: { readonly State: string }
}

/** Injects one fault after another into three managers and two workers, with a service and a client at each manager. */
export class Lab {
  readonly cluster: TestCluster
  readonly history = new History()
  readonly rounds: Round[] = []
  readonly random: () => number
  readonly #options: LabOptions
  #leader: ClusterNode | undefined
  #clients: readonly Client[] = []

  private constructor(cluster: TestCluster, options: LabOptions) {
    this.cluster = cluster
    this.random = options.random
    this.#options = options
  }

  static async start(options: LabOptions): Promise<Lab> {
    const { isolated, program } = options
    const nodes = isolated ? Array.from({ length: nodeCount }, () => ({})) : nodeCount
    const cluster = await TestCluster.swarm(nodes, {
      managers: managerCount,
      detectAddresses: isolated,
      program,
    })
    try {
      const lab = new Lab(cluster, options)
      await lab.#deploy()
      return lab
    } catch (error) {
      await cluster.stop()
      throw error
    }
  }

  async stop(): Promise<void> {
    const stopping = this.#clients.map((client) => client.stop())
    // Resume suspended daemons first, because they would not handle any other signal.
    for (const { skepd } of this.cluster.nodes) skepd.signal('SIGCONT')
    await this.cluster.stop()
    await Promise.all(stopping)
  }

  get managers(): readonly ClusterNode[] {
    return this.cluster.nodes.slice(0, managerCount)
  }

  /** The leader at the start of the round. */
  get leader(): ClusterNode {
    if (this.#leader === undefined) throw new Error('nobody has looked for the leader yet')
    return this.#leader
  }

  hostOf(node: ClusterNode): Host {
    return this.cluster.hosts.host(this.#numberOf(node))
  }

  someFollower(): ClusterNode {
    const followers = this.managers.filter((manager) => manager !== this.leader)
    return this.#pick(followers)
  }

  /** The worker with the most tasks. */
  async busyWorker(): Promise<ClusterNode> {
    const nodes = await this.#nodes(this.leader)
    const tasks = await this.#tasks(this.leader)
    const load = ({ name }: ClusterNode) => {
      const id = nodes.find(({ Description }) => Description.Hostname === name)?.ID
      return tasks.filter(({ NodeID }) => NodeID === id).length
    }
    const [first, ...rest] = this.cluster.nodes.slice(managerCount)
    if (first === undefined) throw new Error('there are no workers')
    return rest.reduce((best, worker) => (load(worker) > load(best) ? worker : best), first)
  }

  /** Whether a manager responds, and the other managers can reach it. */
  async isBack(node: ClusterNode): Promise<boolean> {
    for (const manager of this.managers) {
      const listed = await this.#nodes(manager)
      const own = listed.find(({ Description }) => Description.Hostname === node.name)
      if (own?.Status.State !== 'ready' || own.ManagerStatus?.Reachability !== 'reachable') return false
    }
    return true
  }

  /** Replaces a manager with a broken disk, as an operator would: removes it, and joins it again. */
  async replace(node: ClusterNode): Promise<void> {
    const other = this.#pick(this.managers.filter((manager) => manager !== node))
    await other.docker.ok(`node demote ${node.name}`)
    await node.docker.ok('swarm leave --force')
    await eventually(`${node.name} to be a worker`, async () => {
      const list = await this.cluster.list(this.#numberOf(other))
      return ['disconnected', 'down'].some((state) => list.includes(`${node.name} ${state} active`))
    })
    await other.docker.ok(`node rm --force ${node.name}`)
    await this.cluster.join(this.#numberOf(node), 'manager', this.#numberOf(other))
  }

  /** Injects one fault into a healthy cluster, and waits until the cluster is healthy again. */
  async round(fault: Fault): Promise<Round> {
    const number = this.rounds.length + 1
    await this.#settled()
    await fault.prepare?.(this)
    await this.#settled()
    const clients = this.managers.flatMap((manager) =>
      [1, 2].map((index) => {
        const random = seededRandom(Math.floor(this.random() * 2 ** 32))
        const names = {
          own: `r${number}-${manager.name}-${index}`,
          contested: `r${number}-contested-${index}`,
        }
        return new Client(this.history, manager, names, random, this.#options.pauseMs)
      }),
    )
    this.#clients = clients
    const work = clients.map((client) => client.responded + 5 + Math.floor(this.random() * 20))
    await eventually('clients at work', () =>
      clients.every((client, index) => client.responded >= (work[index] ?? 0)),
    )
    const damage = await fault.strike(this)
    const times = await this.#recovery(number, damage)
    await new Promise((resolve) => setTimeout(resolve, this.random() * this.#options.holdMs))
    const note = await damage.mend()
    await this.#settled()
    await Promise.all(clients.map((client) => client.stop()))
    for (const manager of this.managers) await verify(this.history, manager)
    const sum = (of: (client: Client) => number) => clients.reduce((total, client) => total + of(client), 0)
    const round = {
      number,
      fault,
      ...times,
      responded: sum(({ responded }) => responded),
      refused: sum(({ refused }) => refused),
      ...(note !== undefined && { note }),
    }
    this.rounds.push(round)
    return round
  }

  /** Measures the recovery times while the fault is active. */
  async #recovery(
    number: number,
    { atMs, broken, deadWorker }: Damage,
  ): Promise<Pick<Round, 'writableMs' | 'writableEverywhereMs' | 'tasksElsewhereMs'>> {
    const living = this.managers.filter((manager) => !broken.includes(manager))
    const writes = living.map(async (manager) => {
      for (let turn = 0; ; turn++) {
        const name = `r${number}-${manager.name}-after-${turn}`
        if (await create(this.history, manager, name, waitTimeoutMs)) return performance.now() - atMs
        if (performance.now() - atMs > waitTimeoutMs) throw new Error(`${manager.name} takes no writes`)
      }
    })
    const elsewhere =
      deadWorker === undefined ? undefined : this.#tasksElsewhere(this.#pick(living), deadWorker, atMs)
    const writableMs = await Promise.all(writes)
    const tasksElsewhereMs = await elsewhere
    return {
      writableMs: Math.min(...writableMs),
      writableEverywhereMs: Math.max(...writableMs),
      ...(tasksElsewhereMs !== undefined && { tasksElsewhereMs }),
    }
  }

  #tasksElsewhere(manager: ClusterNode, dead: ClusterNode, atMs: number): Promise<number> {
    return eventually(`the tasks of ${dead.name} elsewhere`, async () => {
      const nodes = await this.#nodes(manager)
      const deadId = nodes.find(({ Description }) => Description.Hostname === dead.name)?.ID
      const running = (await this.#tasks(manager)).filter(
        ({ Status, NodeID }) => Status.State === 'running' && NodeID !== deadId,
      )
      return new Set(running.map(({ Slot }) => Slot)).size === replicas && performance.now() - atMs
    })
  }

  async #deploy(): Promise<void> {
    const { cluster } = this
    const { docker } = cluster.node(1)
    const flags = `--detach --replicas ${replicas} --constraint node.role==worker`
    await docker.ok(`service create ${flags} --name web busybox sleep 1000000`)
    await this.#settled()
    for (let number = 1; number <= registerCount; number++) {
      await addRegister(this.history, cluster.node(1), `register-${number}`)
    }
  }

  /** Waits until all nodes are healthy and all tasks run, and records the leader. */
  async #settled(): Promise<void> {
    await eventually('a healthy cluster', async () => {
      for (const manager of this.managers) {
        const nodes = await this.#nodes(manager)
        const voters = nodes.filter(({ ManagerStatus }) => ManagerStatus?.Reachability === 'reachable')
        const ready = nodes.filter(({ Status }) => Status.State === 'ready')
        if (voters.length !== managerCount || ready.length !== nodeCount || nodes.length !== nodeCount)
          return false
        const name = nodes.find(({ ManagerStatus }) => ManagerStatus?.Leader === true)?.Description.Hostname
        this.#leader = this.managers.find((manager) => manager.name === name)
      }
      const tasks = await this.#tasks(this.leader)
      return tasks.filter(({ Status }) => Status.State === 'running').length === replicas
    })
  }

  async #nodes({ skepd }: ClusterNode): Promise<readonly ListedNode[]> {
    const reply = await skepd.request('GET', '/nodes')
    if (reply.status !== 200) throw new Error(reply.text)
    return reply.json() as readonly ListedNode[]
  }

  /** Returns the tasks whose desired state is `running`. */
  async #tasks({ skepd }: ClusterNode): Promise<readonly ListedTask[]> {
    const filters = JSON.stringify({ service: ['web'], 'desired-state': ['running'] })
    const reply = await skepd.request('GET', `/tasks?filters=${encodeURIComponent(filters)}`)
    if (reply.status !== 200) throw new Error(reply.text)
    return reply.json() as readonly ListedTask[]
  }

  #numberOf(node: ClusterNode): number {
    return this.cluster.nodes.indexOf(node) + 1
  }

  #pick<T>(list: readonly T[]): T {
    const item = list[Math.floor(this.random() * list.length)]
    if (item === undefined) throw new Error('there is nothing to choose from')
    return item
  }
}
