import type { Env } from '../env/env.js'
import { newId } from '../env/id.js'
import { checkMove, newMove } from './control/volume-moves.js'
import { listAnonymousTargets } from './data/anonymous.js'
import { findDeclaringSpec, isTiedToNode, listCopiesInUse, mayMount } from './data/mounts.js'
import { explainDataOnNode } from './data/node-removal.js'
import { nodeArgument } from './policy/node-argument.js'
import { findSharedNetworkId } from './policy/sidecars.js'
import { forecastOutage } from './problems/down-sites.js'
import { ClusterLoad, explainTask, listNodeObstacles } from './scheduler/index.js'
import { MoveStep } from './transfer/volumes/move-step.js'
import { fullVisibility } from '../model/access/visibility.js'
import { SwarmError, wrongState } from '../model/errors.js'
import {
  listTaskMounts,
  isTemplate,
  parseVolumeName,
  replicaName,
  volumeKey,
} from '../model/volumes/local-volumes.js'
import { isDeclaredScratch } from '../model/volumes/mount-kinds.js'
import { acceptsTasks } from '../model/nodes/node-absence.js'
import {
  getHostname,
  taskName,
  type LocalVolume,
  type Node,
  type NodeRef,
  type Task,
} from '../model/objects.js'
import { argv, quoteCommand } from '../model/text/shell.js'
import {
  isActiveTask,
  isAssigned,
  isLive,
  runsAsDesired,
  runsOnlyOnce,
} from '../model/tasks/task-predicates.js'
import { TaskState } from '../model/tasks/task-state.js'
import { findCopy, findReplicaService, getCopyHostname, listTasksUsing } from './data/copies.js'
import { slotKey } from '../store/index-keys.js'
import { findActiveMove } from './data/moves.js'
import { listRunningOperations } from './operations/operations.js'
import type { ManagerPart } from './part.js'
import { isActivePassive } from '../model/services/active-passive.js'
import type { CalleeOf } from '../wire/rpc/index.js'
import type { TimedView, View } from '../store/store.js'

type DrainContext = TimedView & { readonly parts?: readonly ManagerPart[] }

interface DrainPlan {
  readonly tasks: readonly Forecast[]
  readonly moves: readonly Move[]
  readonly obstacles: readonly Obstacle[]
  /** Says which services and sites go down, if any do. */
  readonly outage?: string
  /** The error of a removal without `force`, while the node has data. */
  readonly removalRefusal?: string
}

interface Forecast {
  readonly taskName: string
  readonly outcome: 'move' | 'move with its data' | 'move without its data' | 'wait' | 'be stranded' | 'stop'
  readonly reason: string
  readonly leavesData?: true
  readonly hostnames: readonly string[]
}

interface Move {
  readonly volumes: readonly string[]
  readonly users: readonly string[]
  readonly targets: readonly Target[]
}

interface Target extends NodeRef {
  /** Whether the node has an old copy. */
  readonly replace: boolean
}

/** Data that cannot leave the node. */
interface Obstacle {
  readonly name: string
  readonly users: readonly string[]
  readonly reason: string
}

/**
 * How many candidate nodes the plan lists for each move. The later ones are fallbacks if a node refuses, for example
 * because its disk is full.
 */
const maxTargets = 3
/** If no node can take a volume, the plan quotes the reasons of at most this many nodes. */
const maxReasons = 3

/**
 * Predicts what a drain does to the tasks and the data of a node. The plan says where each task would go, and which
 * local volumes can move with their tasks. A "copy" is the files that one node has in a volume. The planner changes no
 * object and no data.
 */
export class DrainPlanner {
  readonly #env: Env
  readonly #store: TimedView
  readonly #view: View
  readonly #node: Node
  readonly #signal: AbortSignal
  /** The tasks that the plan has moved so far, each with its new node. They reduce the capacity for later ones. */
  readonly #assumed: Task[] = []
  /** The bytes that the moves planned so far bring to each node, by node ID. */
  readonly #reserved = new Map<string, number>()
  readonly #parts: readonly ManagerPart[]
  readonly #getCallee: CalleeOf | undefined
  #load: ClusterLoad | undefined

  /**
   * @param getCallee lets the planner ask the nodes to check each move. Without it, the plan relies on the store alone.
   */
  constructor(
    env: Env,
    { view, clock, parts = [] }: DrainContext,
    node: Node,
    signal: AbortSignal,
    getCallee?: CalleeOf,
  ) {
    this.#getCallee = getCallee
    this.#env = env
    this.#parts = parts
    this.#store = { view, clock }
    this.#view = view
    this.#node = node
    this.#signal = signal
  }

  async plan(movesData: boolean): Promise<DrainPlan> {
    const moves: Move[] = []
    const obstacles: Obstacle[] = []
    // An active-passive service switches over instead.
    const isPaired = ({ users }: LocalVolume) =>
      users.every((replica) => isActivePassive(findReplicaService(this.#view, replica)?.spec.Labels))
    const copies = (movesData ? listCopiesInUse(this.#view, this.#node.id) : []).filter(
      (copy) => !isPaired(copy),
    )
    for (const copy of copies) {
      if (moves.some(({ volumes }) => volumes.includes(copy.source))) continue
      const move = await this.#planMove(copy)
      if (typeof move === 'string') obstacles.push({ name: copy.source, users: copy.users, reason: move })
      else moves.push(move)
    }
    const departure = await this.planDeparture(this.#view.tasks.by('node', this.#node.id), moves)
    const removalRefusal = explainDataOnNode(this.#view, this.#node)
    return { ...departure, moves, obstacles, ...(removalRefusal !== undefined && { removalRefusal }) }
  }

  /** Predicts what happens if these tasks must leave the node. */
  async planDeparture(
    leaving: readonly Task[],
    moves: readonly Move[] = [],
  ): Promise<Pick<DrainPlan, 'tasks' | 'outage'>> {
    const tasks: Forecast[] = []
    const lost: Task[] = []
    for (const task of leaving) {
      if (!isActiveTask(task) || task.serviceId === undefined) continue
      const forecast = await this.#forecast(task, moves)
      tasks.push(forecast)
      // Another node may take the task once it has released its cluster volumes.
      if (forecast.hostnames.length === 0 && task.assignment?.volumes === undefined) lost.push(task)
    }
    tasks.sort((a, b) => a.taskName.localeCompare(b.taskName))
    const outage = forecastOutage(this.#view, lost)
    return { tasks, ...(outage !== undefined && { outage }) }
  }

  /**
   * Plans the move of a copy, and of the volumes that must move with it. Returns the reason if no node can take them.
   */
  async #planMove(copy: LocalVolume): Promise<Move | string> {
    const view = this.#view
    if (isTemplate(copy)) {
      return `Skep moves only volumes with a fixed name. Scale the service to 0, copy the files to another node, run ${quoteCommand(argv('skep volume use', copy.source, 'NODE', { '--from': nodeArgument(view, this.#node) }))}, and scale it up again`
    }
    const running = findActiveMove(view, copy.source)
    if (running?.from.nodeId === this.#node.id)
      return this.#assume(running.volumes, [{ ...running.to, replace: running.replace }])
    const targets: Target[] = []
    const reasons = new Set<string>()
    let volumes: readonly string[] = []
    for (const node of this.#listCandidates(copy)) {
      try {
        const names = checkMove(view, copy.source, this.#node, node)
        targets.push(await this.#checkTarget(names, node))
        volumes = names
      } catch (error) {
        if (!(error instanceof SwarmError)) throw error
        reasons.add(error.message)
      }
      if (targets.length === maxTargets) break
    }
    const refusals: string[] = []
    for (const [at, target] of targets.entries()) {
      const refusal = await this.#tryMove(volumes, target)
      if (refusal === undefined) return this.#assume(volumes, targets.slice(at))
      refusals.push(refusal)
    }
    const distinctReasons = [...new Set([...refusals, ...reasons])]
    return distinctReasons.slice(0, maxReasons).join('; ') || 'no other node is ready and active'
  }

  /** Runs the checks that a real move begins with. @returns the reason why the move would fail, if it would. */
  async #tryMove(volumes: readonly string[], { replace, ...to }: Target): Promise<string | undefined> {
    const env = this.#env
    const getCallee = this.#getCallee
    if (getCallee === undefined) return undefined
    const from = { nodeId: this.#node.id, hostname: getHostname(this.#node) }
    const meta = { id: newId(env), version: 0, createdAtMs: 0, updatedAtMs: 0 }
    const move = { ...newMove, ...meta, volumes, from, to, replace }
    // This move is only a trial, so it has no record in the store to update.
    const store = { ...this.#store, update: () => Promise.resolve() }
    const step = new MoveStep({ env, store, obstaclesOn: listNodeObstacles, getCallee }, move, this.#signal)
    try {
      const reservedBytes = this.#reserved.get(to.nodeId) ?? 0
      this.#reserved.set(to.nodeId, await step.check({ reservedBytes }))
      return undefined
    } catch (error) {
      if (error instanceof SwarmError) return error.message
      throw error
    }
  }

  /**
   * Returns the other nodes that take tasks. First comes the node that gets the data of a task in the same network
   * namespace, then those without a copy of the volume, and then those with few tasks.
   */
  #listCandidates(copy: LocalVolume): readonly Node[] {
    const view = this.#view
    // A node that is being drained stays active until its own data has left.
    const leavingIds = [this.#node.id, ...listRunningOperations(view).map(({ drain }) => drain?.nodeId)]
    const takesTasks = (node: Node) => !leavingIds.includes(node.id) && !node.witness && acceptsTasks(node)
    const users = listTasksUsing(view, copy, this.#node.id)
    const networks = new Set(users.map((task) => findSharedNetworkId(view, task)))
    networks.delete(undefined)
    const ranked = []
    for (const node of view.nodes.list().filter(takesTasks)) {
      const assumed = this.#assumed.filter(({ nodeId }) => nodeId === node.id)
      const tasks = [...view.tasks.by('node', node.id), ...assumed].filter(isActiveTask).length
      const copies = findCopy(view, copy, node.id) === undefined ? 0 : 1
      const partners = assumed.filter((task) => networks.has(findSharedNetworkId(view, task))).length
      ranked.push({ node, partners, copies, tasks, hostname: getHostname(node) })
    }
    ranked.sort(
      (a, b) =>
        b.partners - a.partners ||
        a.copies - b.copies ||
        a.tasks - b.tasks ||
        a.hostname.localeCompare(b.hostname),
    )
    return ranked.map(({ node }) => node)
  }

  /** @throws {SwarmError} FailedPrecondition unless all replicas of the volumes can run on `node` with all their data. */
  async #checkTarget(volumes: readonly string[], node: Node): Promise<Target> {
    const view = this.#view
    const hostname = getHostname(node)
    let replace = false
    for (const volume of volumes.map(parseVolumeName)) {
      const there = findCopy(view, volume, node.id)
      const [replica] = [...(there?.users ?? []), ...listTasksUsing(view, volume, node.id).map(replicaName)]
      if (replica !== undefined)
        throw wrongState(`${replica} uses its own ${volumeKey(volume)} on ${hostname}`)
      // Replace only files that Skep knows to be outdated. The node refuses the move if the volume has any other files
      // there.
      replace ||= there?.state?.kind === 'old'
    }
    for (const replica of this.#listReplicas(volumes)) {
      const apart = view.localVolumes
        .by('replica', replica)
        .find((copy) => ![this.#node.id, node.id].includes(copy.nodeId) && mayMount(view, replica, copy))
      if (apart !== undefined)
        throw wrongState(`${replica} also uses ${volumeKey(apart)} on ${getCopyHostname(view, apart)}`)
    }
    const tasks = this.#listTasks(volumes, node.id)
    for (const task of tasks) {
      const options = { load: await this.#getLoad(), assumed: tasks }
      const obstacles = await listNodeObstacles(this.#env, this.#store, task, node.id, this.#signal, options)
      if (obstacles.length > 0)
        throw wrongState(`${replicaName(task)} cannot run on ${hostname}: ${obstacles.join(', ')}`)
    }
    return { nodeId: node.id, hostname, replace }
  }

  /** Returns a move, and assumes for the rest of the plan that its tasks run on its first target. */
  async #assume(volumes: readonly string[], targets: readonly Target[]): Promise<Move> {
    const [target] = targets
    if (target !== undefined) await this.#assumeTasks(this.#listTasks(volumes, target.nodeId))
    return { volumes, users: this.#listReplicas(volumes), targets }
  }

  async #assumeTasks(tasks: readonly Task[]): Promise<void> {
    const load = await this.#getLoad()
    for (const task of tasks) load.assume(task)
    this.#assumed.push(...tasks)
  }

  async #getLoad(): Promise<ClusterLoad> {
    return (this.#load ??= await ClusterLoad.count(this.#env, this.#store, this.#signal))
  }

  #listReplicas(volumes: readonly string[]): readonly string[] {
    const replicas = volumes.flatMap(
      (name) => findCopy(this.#view, parseVolumeName(name), this.#node.id)?.users ?? [],
    )
    return [...new Set(replicas)].sort()
  }

  /** Returns the tasks that follow the volumes, as if they already ran on another node. */
  #listTasks(volumes: readonly string[], nodeId: string): readonly Task[] {
    const replicas = this.#listReplicas(volumes)
    const tasks = volumes.flatMap((name) =>
      this.#view.tasks.by('localVolume', volumeKey(parseVolumeName(name))),
    )
    return [...new Set(tasks)]
      .filter((task) => isLive(task) && isActiveTask(task) && replicas.includes(replicaName(task)))
      .map((task) => assumeRunningOn(task, nodeId))
  }

  /** Predicts what the drain does to one task: whether it stops, moves (with or without its data), or has to wait. */
  async #forecast(task: Task, moves: readonly Move[]): Promise<Forecast> {
    const forecast = (outcome: Forecast['outcome'], reason: string, hostnames: readonly string[] = []) => ({
      taskName: taskName(task),
      outcome,
      reason,
      hostnames,
    })
    const [special] = this.#parts.flatMap((part) => part.forecastDeparture?.(this.#view, task) ?? [])
    if (special !== undefined) return forecast(special.outcome, special.reason)
    const findMove = (user: Task) => moves.find(({ users }) => users.includes(replicaName(user)))
    const { volumes = [], targets: [target] = [] } = findMove(task) ?? {}
    const reported = this.#listFilesLeftBehind(task, volumes)
    if (target !== undefined) {
      const moved = forecast('move with its data', '', [target.hostname])
      if (reported.length === 0) return moved
      return { ...moved, reason: `${reported.join(', ')}, and stays there`, leavesData: true }
    }
    const isReplicatedJob = this.#view.services.get(task.serviceId)?.spec.Mode?.ReplicatedJob !== undefined
    if (task.slot === 0 && !isReplicatedJob)
      return forecast('stop', ['its service is global', ...reported].join(', '))
    if (runsOnlyOnce(task))
      return forecast('stop', 'its restart condition is none, so it does not start again')
    const owner = this.#view.tasks.get(task.assignment?.networkOwnerId)
    if (owner !== undefined && isTiedToNode(this.#view, owner) && !findMove(owner))
      return forecast('wait', `its owner, ${replicaName(owner)}, can run only on this node`)
    const successors = this.#listSuccessorHosts(task)
    if (successors.length > 0 && reported.length === 0) return forecast('move', '', successors)
    const isMovable = runsAsDesired(task) && !isTiedToNode(this.#view, task)
    const { nodes, localData } = await explainTask(this.#env, this.#store, task, this.#signal, {
      load: await this.#getLoad(),
      visibility: fullVisibility,
    })
    const data = (localData.length > 0 ? localData : reported).join(', ')
    const others = nodes.filter(({ fits, nodeId }) => fits && nodeId !== this.#node.id)
    const [emptiest] = others.toSorted((a, b) => a.activeTasks - b.activeTasks)
    // Another node may fit once the task has released its cluster volume.
    const outcome = isMovable && task.assignment?.volumes === undefined ? 'be stranded' : 'wait'
    if (emptiest === undefined) {
      if (isMovable || data === '') return forecast(outcome, 'no other node can run it')
      return { ...forecast(outcome, data), leavesData: true }
    }
    await this.#assumeTasks([assumeRunningOn(task, emptiest.nodeId)])
    const hostnames = others.map(({ hostname }) => hostname)
    if (data === '') return forecast('move', '', hostnames)
    return { ...forecast('move without its data', data, hostnames), leavesData: true }
  }

  /**
   * Describes the task's files on this node, from the node's report. That includes mounts which Skep treats as
   * disposable (scratch) by default, without a label. The store has no record of them, and the user may not know that
   * their files stay behind.
   * @param moved the volumes that move with the task.
   */
  #listFilesLeftBehind(task: Task, moved: readonly string[]): readonly string[] {
    const spec = findDeclaringSpec(this.#view, task)
    const { Labels = {} } = spec
    const names: string[] = []
    for (const mount of listTaskMounts(task)) {
      const isOnNode = task.status.data?.localMounts?.includes(mount.index)
      const stays = isOnNode && !moved.includes(mount.source)
      if (stays && !isDeclaredScratch({ Labels }, mount.target)) names.push(volumeKey(mount))
    }
    for (const target of listAnonymousTargets({ ...spec, TaskTemplate: task.spec }, [task]))
      names.push(`the anonymous volume at ${target}`)
    return names.map((name) => `${name} is on ${getHostname(this.#node)}`)
  }

  /** Returns the host names of the nodes that have a successor of the task, once the drain has begun. */
  #listSuccessorHosts(task: Task): readonly string[] {
    return this.#view.tasks
      .by('slot', slotKey(task))
      .filter((other) => isLive(other) && isAssigned(other) && other.nodeId !== task.nodeId)
      .flatMap(({ nodeId }) => this.#view.nodes.get(nodeId) ?? [])
      .map(getHostname)
  }
}

function assumeRunningOn(task: Task, nodeId: string): Task {
  return { ...task, nodeId, status: { ...task.status, state: TaskState.Running } }
}
