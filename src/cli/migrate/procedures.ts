// The three migration operations (switch, undo and finish) as sequences of actions. DESIGN.md explains each sequence.
import type { Env } from '../../env/env.js'
import type { ServiceSpec } from '../../model/spec/index.js'
import type { DockerApi } from './docker-api.js'
import type { Order } from './order.js'
import { changesSince } from './plan/changes.js'
import { isSpread, misplaced, specAtHome, specForRestart, unconverged } from './plan/homes.js'
import { count, hasMajority, isManager } from './plan/survey.js'
import type { PlannedHost, ServiceHome } from './protocol.js'
import {
  isRunning,
  readNode,
  readNodes,
  readServices,
  readSwarmObjects,
  readTasks,
  setAvailability,
} from './swarm-objects.js'

/** API clients for dockerd and skepd on the host that coordinates the migration. */
export interface OwnDaemons {
  readonly env: Env
  readonly dockerd: DockerApi
  readonly skepd: DockerApi
}

/**
 * When a migration is undone, how long to wait for Docker to schedule the tasks, and then to start them. The wait is
 * limited because a task may be stuck for unrelated reasons.
 */
const placeTimeoutMs = 30_000
const runTimeoutMs = 120_000

/**
 * Migrates all hosts from Docker's swarm mode to Skep. If the swarm has changed since the migration was planned, it
 * aborts before stopping any task.
 * @returns a description of each change that made it abort, or an empty list on success.
 */
export async function runSwitch(order: Order, { dockerd, skepd }: OwnDaemons): Promise<readonly string[]> {
  const { plan } = order
  await order.once('pause', async (show) => {
    show('pausing the nodes')
    await setAvailability(dockerd, activeIds(order), ['active', 'pause'])
    return true
  })
  await order.onEachHost((host) => order.steps(host, 'prepare'))
  if (!order.hasDone('verify')) {
    let changes: readonly string[] = []
    await order.until(async (show) => {
      show('checking the swarm again')
      changes = await changesDuring(order, dockerd)
      return true
    })
    if (changes.length > 0) return changes
    await order.once('verify', () => Promise.resolve(true))
  }
  await order.onEachHost(async (host) => {
    await order.steps(host, 'stop-tasks', 'stop-docker')
    const left = () => order.hosts.filter((other) => !order.hasDone('stop-docker', other))
    if (host.nodeId === plan.coordinatorId)
      await order.until(async () => !hasMajority(left(), plan.hosts), host)
    await order.steps(host, 'start-skep', 'start-containers')
    order.show(order.hasDone('await-tasks', host) ? 'done' : "joining Skep's swarm", [host])
    await order.once('await-tasks', (show) => hasArrived(order, host, skepd, show), host)
  })
  return []
}

export async function runUndo(order: Order, { env, dockerd }: OwnDaemons): Promise<void> {
  await order.onEachHost((host) => order.steps(host, 'recall'))
  await order.onEachHost((host) => order.steps(host, 'pause-skep'), order.hosts.filter(isManager))
  await order.onEachHost((host) => order.steps(host, 'leave-skep'))
  await order.onEachHost(async (host) => {
    await order.steps(host, 'start-docker', 'start-containers')
    const isReady = async (show: (state: string) => void) => {
      show("joining Docker's swarm")
      return (await readNode(dockerd, host.nodeId)).Status.State === 'ready'
    }
    await order.once('await-node', isReady, host)
  })
  const docker = new DockerServices(dockerd, order)
  order.show('placing tasks')
  await order.once('pin', () => docker.pin())
  await order.once(
    'await-pins',
    limited(env, placeTimeoutMs, () => docker.arePinned()),
  )
  await order.once('resume', async () => {
    await setAvailability(dockerd, activeIds(order), ['pause', 'active'])
    return true
  })
  await Promise.all(
    order.plan.homes.map(async (home) => {
      if (!order.hasDone(emptyingOf(home))) return
      for (let replicas = 1; replicas <= home.replicas; replicas++) {
        const hasPlaced = limited(env, placeTimeoutMs, () => docker.scale(home, replicas))
        await order.once(`scale ${home.serviceId} ${replicas}`, hasPlaced)
      }
    }),
  )
  order.show('starting tasks')
  const haveConverged = async () => {
    const [services, tasks] = await Promise.all([readServices(dockerd), readTasks(dockerd)])
    const waiting = unconverged(order.plan.homes, services, tasks)
    // Also warn about tasks that are now on the wrong node, unless the migration was undone before any host stopped its
    // tasks (`isEarly`). In that case the migration has not moved any.
    order.warn([...waiting, ...(order.saved.isEarly ? [] : misplaced(order.plan, tasks))])
    return waiting.length === 0
  }
  await order.once('await-tasks', limited(env, runTimeoutMs, haveConverged))
  await runClean(order)
}

/** Removes the migration's state from all hosts. The coordinator is last, because it holds the saved progress. */
export async function runClean(order: Order): Promise<void> {
  const isOwn = ({ nodeId }: PlannedHost) => nodeId === order.plan.coordinatorId
  await order.onEachHost(
    (host) => order.steps(host, 'clean'),
    order.hosts.filter((host) => !isOwn(host)),
  )
  await order.onEachHost(
    (host) => order.until(order.stepAction(host, 'clean'), host),
    order.hosts.filter(isOwn),
  )
  order.show('done')
}

/**
 * The key under which an undo records, in its saved progress, that it will scale a service to zero. It does that to
 * services with data on several nodes, and later scales up only the services that it has recorded.
 */
const emptyingOf = ({ serviceId }: ServiceHome) => `empty ${serviceId}`

const activeIds = ({ plan }: Order) =>
  plan.hosts.filter(({ wasActive }) => wasActive).map(({ nodeId }) => nodeId)

/** Adds a timeout to a polled condition: after `timeoutMs` of polling, the wrapper returns true regardless. */
function limited(env: Env, timeoutMs: number, condition: () => Promise<boolean>): () => Promise<boolean> {
  let untilMs: number | undefined
  return async () => (await condition()) || env.monotonicMs() > (untilMs ??= env.monotonicMs() + timeoutMs)
}

async function changesDuring({ plan, saved }: Order, dockerd: DockerApi): Promise<readonly string[]> {
  const objects = await readSwarmObjects(dockerd)
  const known = new Set(saved.taskIds)
  const newcomers = objects.tasks.filter((task) => isRunning(task) && !known.has(task.ID))
  // Find services with local data where a new task runs on another node or has new anonymous volumes, because the plan
  // now points to the wrong data. Other new tasks are harmless: Skep just restarts the task that they replaced.
  const moved = plan.homes.filter(
    ({ serviceId, nodeIds, volumes }) =>
      nodeIds.length > 0 &&
      newcomers.some(
        ({ ServiceID, NodeID = '' }) =>
          ServiceID === serviceId && (volumes.length > 0 || !nodeIds.includes(NodeID)),
      ),
  )
  return [
    ...changesSince(plan.digests, objects),
    ...moved.map(({ name }) => `service ${name} got a new task`),
  ]
}

/** Whether a host is a full member of Skep's swarm, and its tasks are running again or have ended. */
async function hasArrived(order: Order, host: PlannedHost, skepd: DockerApi, show: (state: string) => void) {
  // The coordinator's skepd cannot be queried until its `start-skep` step has bootstrapped the swarm.
  if (
    !order.plan.hosts.some(
      (one) => one.nodeId === order.plan.coordinatorId && order.hasDone('start-skep', one),
    )
  )
    return false
  const [node, all] = await Promise.all([
    readNode(skepd, host.nodeId),
    readTasks(skepd, { node: [host.nodeId] }),
  ])
  if (node.Status.State !== 'ready') return false
  const known = new Set(order.saved.taskIds)
  const tasks = all.filter(({ ID }) => known.has(ID))
  const running = tasks.filter(isRunning).length
  const ended = tasks.filter((task) => !isRunning(task) && task.DesiredState !== 'running').length
  const hasVote = node.Spec.Role !== 'manager' || node.ManagerStatus?.Reachability === 'reachable'
  const isDone = hasVote && running + ended === tasks.length
  const failures = ended === 0 ? '' : `, ${ended} ended (see "skep status")`
  show(
    `${isDone ? 'done' : 'starting tasks'}: ${running} of ${count(tasks.length, 'task')} running${failures}`,
  )
  return isDone
}

/** During an undo, constrains Docker's services so that their tasks start on the nodes that have their data. */
class DockerServices {
  readonly #dockerd: DockerApi
  readonly #order: Order

  constructor(dockerd: DockerApi, order: Order) {
    this.#dockerd = dockerd
    this.#order = order
  }

  /**
   * Pins Docker's services to the nodes that hold their data, while all nodes are paused. A service with data on
   * several nodes is scaled to zero.
   */
  async pin(): Promise<true> {
    const [services, waiting] = await Promise.all([readServices(this.#dockerd), this.#waitingTasks()])
    for (const home of this.#order.plan.homes) {
      // A user may have removed the service since the switch was planned.
      const service = services.find(({ ID }) => ID === home.serviceId)
      if (service === undefined) continue
      // If the migration is undone before any host has stopped its tasks (`isEarly`), only services with a crashed task
      // need a placement constraint. We take a pending task as the sign of a crash, unless the service was scaled up:
      // new replicas are pending too, but they have no data to return to.
      const hasCrashed =
        waiting.some(({ ServiceID }) => ServiceID === home.serviceId) &&
        (service.Spec.Mode?.Replicated?.Replicas ?? 0) <= home.replicas
      if (this.#order.saved.isEarly && !hasCrashed) continue
      if (isSpread(home)) await this.#order.once(emptyingOf(home), () => Promise.resolve(true))
      await this.#update(home, 0, specForRestart)
    }
    return true
  }

  /** Whether Docker has replaced all pending tasks that had their service's old placement constraints. */
  async arePinned(): Promise<boolean> {
    const [services, waiting] = await Promise.all([readServices(this.#dockerd), this.#waitingTasks()])
    return waiting.every(({ ServiceID, Spec }) => {
      const placement = services.find(({ ID }) => ID === ServiceID)?.Spec.TaskTemplate?.Placement
      return JSON.stringify(placement?.Constraints) === JSON.stringify(Spec.Placement?.Constraints)
    })
  }

  /** Scales a service up. @returns whether all its replicas have a node. */
  async scale(home: ServiceHome, replicas: number): Promise<boolean> {
    await this.#update(
      home,
      replicas,
      (spec) => spec,
      (current) => current < replicas,
    )
    const tasks = await readTasks(this.#dockerd, { service: [home.serviceId], 'desired-state': ['running'] })
    return tasks.filter(({ NodeID }) => NodeID !== undefined).length >= replicas
  }

  async #waitingTasks() {
    const tasks = await readTasks(this.#dockerd, { 'desired-state': ['ready', 'running'] })
    return tasks.filter(({ NodeID }) => NodeID === undefined)
  }

  /** Updates a service. It edits Docker's raw spec, because a newer Docker may have fields that Skep does not know. */
  async #update(
    home: ServiceHome,
    replicas: number,
    change: (spec: ServiceSpec) => ServiceSpec,
    isNeeded: (replicas: number) => boolean = () => true,
  ): Promise<void> {
    const path = `/services/${home.serviceId}`
    const { Spec, Version } = (await this.#dockerd.send('GET', path)) as {
      readonly Spec: ServiceSpec
      readonly Version: { readonly Index: number }
    }
    if (!isNeeded(Spec.Mode?.Replicated?.Replicas ?? 0)) return
    const nodeIds = (await readNodes(this.#dockerd)).map(({ ID }) => ID)
    const next = change(specAtHome(Spec, home, replicas, nodeIds))
    if (JSON.stringify(next) !== JSON.stringify(Spec))
      await this.#dockerd.send('POST', `${path}/update?version=${Version.Index}`, next)
  }
}
