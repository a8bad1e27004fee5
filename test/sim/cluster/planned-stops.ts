import assert from 'node:assert/strict'
import { SwarmError } from '../../../src/model/errors.js'
import { taskName, type Task } from '../../../src/model/objects.js'
import { TaskState } from '../../../src/model/tasks/task-state.js'
import { slotKey } from '../../../src/store/index-keys.js'
import type { View } from '../../../src/store/schema.js'
import { cannotMove } from '../orchestrator/disruptions.js'
import type { Cluster } from './cluster.js'
import type { Machine } from './machine.js'
import { pause } from './world.js'

/**
 * The rule for planned stops: the managers stop a running task only if the engine of another task in its slot has got
 * as far as it can without that stop. It asks the engines, and not the tasks' reports.
 */
export class PlannedStops {
  readonly #cluster: Cluster
  /** The IDs of the tasks that ran as desired at the newest log index so far. */
  #running = new Set<string>()
  /** The IDs of the nodes that were down then. */
  #down = new Set<string>()
  #index = 0
  /** The names of all containers that any engine has created. */
  readonly #created = new Set<string>()

  constructor(cluster: Cluster) {
    this.#cluster = cluster
  }

  watchEngine({ engine }: Machine): void {
    const create = engine.create.bind(engine)
    engine.create = (name, body) => {
      const container = create(name, body)
      this.#created.add(name)
      return container
    }
  }

  check(view: View, index: number): void {
    if (index <= this.#index) return
    this.#index = index
    const down = view.nodes.list().flatMap(({ id, status }) => (status.state === 'down' ? id : []))
    for (const id of down) this.#down.add(id)
    for (const task of view.tasks.list()) {
      if (!this.#running.has(task.id) || !this.#wasStoppedByPlan(view, task)) continue
      this.#cluster.world.count('planned stops')
      const others = view.tasks.by('slot', slotKey(task)).filter(({ id }) => id !== task.id)
      assert.ok(
        others.some((other) => isUnfinished(other, task) && this.#isPrepared(other)),
        `${taskName(task)} was stopped before its successor was prepared`,
      )
    }
    const runs = ({ desiredState, status }: Task) =>
      desiredState === TaskState.Running &&
      status.state === TaskState.Running &&
      status.portWait?.kind !== 'starting'
    this.#running = new Set(view.tasks.list().flatMap((task) => (runs(task) ? task.id : [])))
    this.#down = new Set(down)
  }

  #wasStoppedByPlan(view: View, task: Task): boolean {
    const { desiredState, status, requested, nodeId = '', spec } = task
    if (view.services.get(task.serviceId)?.isStopped) return false
    const node = view.nodes.get(nodeId)
    const isStopped = status.state === TaskState.Running || status.state === TaskState.Shutdown
    if (desiredState !== TaskState.Shutdown || !isStopped) return false
    // A volume move starts the successor only after the copy.
    if (node === undefined || this.#down.has(nodeId) || requested?.stopReason !== undefined) return false
    const hasData = spec.ContainerSpec?.Mounts?.some(({ Type }) => Type === 'volume') === true
    const isGlobal = task.slot === 0
    return !(node.spec.Availability === 'drain' && (hasData || isGlobal || cannotMove(view, task)))
  }

  /** A container needs its cluster volume, which the old task still has. So the image must do for such a task. */
  #isPrepared(task: Task): boolean {
    if (this.#created.has(taskName(task))) return true
    const { Image = '', Mounts = [] } = task.spec.ContainerSpec ?? {}
    const machine = this.#cluster.machines.find(({ name }) => name === this.#hostnameOf(task))
    return Mounts.some(({ Type }) => Type === 'cluster') && machine?.engine.images.find(Image) !== undefined
  }

  #hostnameOf({ nodeId }: Task): string | undefined {
    return this.#cluster.managers.flatMap(({ view }) => view.nodes.get(nodeId) ?? [])[0]?.description
      ?.Hostname
  }
}

/** Whether `other` still existed when `stopped` was told to stop, and so is not just the slot's history. */
function isUnfinished(other: Task, stopped: Task): boolean {
  return other.desiredState <= TaskState.Running || (other.clusterMs ?? 0) > (stopped.clusterMs ?? 0)
}

/** Keeps a machine from preparing tasks, and returns the function that ends this. */
type Obstacle = (cluster: Cluster, machine: Machine) => () => void

export const obstacles: Readonly<Record<string, Obstacle>> = {
  'failing pulls': (_, { engine: { images } }) =>
    replace(images, 'pull', () => Promise.reject(new SwarmError('NotFound', 'manifest unknown'))),

  'stalled pulls'({ world }, { engine: { images } }) {
    const pull = images.pull.bind(images)
    const stall = new AbortController()
    const restore = replace(images, 'pull', async (text, behaviour, signal) => {
      while (!stall.signal.aborted) {
        await pause(world, 500)
        signal?.throwIfAborted()
      }
      return pull(text, behaviour, signal)
    })
    return () => (restore(), stall.abort())
  },

  'refusing nodes': (_, { engine }) =>
    replace(engine, 'create', () => {
      throw new SwarmError('InvalidArgument', 'bind source path does not exist')
    }),
}

function replace<T, K extends keyof T>(object: T, key: K, value: T[K]): () => void {
  const before = object[key]
  object[key] = value
  return () => void (object[key] = before)
}
