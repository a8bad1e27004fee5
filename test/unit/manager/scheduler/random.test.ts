import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Node, Task } from '../../../../src/model/objects.js'
import type { TaskSpec } from '../../../../src/model/spec/index.js'
import { TaskState } from '../../../../src/model/tasks/task-state.js'
import { ClusterFacts } from '../../../../src/manager/scheduler/cluster-facts.js'
import { findFailingFilter } from '../../../../src/manager/scheduler/filters/index.js'
import { NodeSet } from '../../../../src/manager/scheduler/node-set.js'
import type { NodeInfo } from '../../../../src/manager/scheduler/node-info.js'
import { Planner, type Decision } from '../../../../src/manager/scheduler/planner.js'
import { getRequirements } from '../../../../src/manager/scheduler/requirements.js'
import { emptyTables } from '../../../../src/store/schema.js'
import { aNetwork, aNode, aTask, timed } from '../../../lib/fakes/builders.js'
import { seededRandom } from '../../../lib/fakes/simulated-env.js'
import { seeds } from '../../../sim/seeds.js'

const tables = emptyTables()
tables.networks.set('web', aNetwork({ id: 'web', driverState: { name: 'overlay', options: {} } }))
const facts = new ClusterFacts(timed(tables))
const status = (state: TaskState) => ({ state, timestampMs: 0, message: '' })

/** A cluster of plain maps that changes at random and reports each change to the planner. */
class Cluster {
  readonly nodes = new Map<string, Node>()
  readonly tasks = new Map<string, Task>()
  readonly planner = new Planner(facts)
  readonly #random: () => number
  #next = 0

  constructor(seed: number) {
    this.#random = seededRandom(seed)
  }

  below(bound: number): number {
    return Math.floor(this.#random() * bound)
  }

  change(): void {
    switch (this.below(8)) {
      case 0:
        this.#setNode(`n${this.#next++}`)
        break
      case 1: {
        const node = this.#pick([...this.nodes.keys()])
        if (node !== undefined) this.#setNode(node)
        break
      }
      case 2: {
        const node = this.#pick([...this.nodes.keys()])
        if (node === undefined || this.below(3) > 0) break
        this.nodes.delete(node)
        this.planner.removeNode(node)
        break
      }
      case 3:
      case 4:
        this.#createTasks()
        break
      default:
        this.#changeTask()
    }
  }

  set(task: Task): void {
    this.tasks.set(task.id, task)
    this.planner.setTask(task)
  }

  /** Applies a decision as the loop does. Unless `isCalm`, some writes are lost. */
  write(decision: Decision, isCalm = false): void {
    const task = this.tasks.get(decision.taskId)
    if (task === undefined) return
    if (!isCalm && this.below(10) === 0) {
      this.planner.setTask(task)
      return
    }
    switch (decision.kind) {
      case 'assign':
        this.set({
          ...task,
          nodeId: decision.nodeId,
          status: status(TaskState.Assigned),
          ...(decision.generics.length > 0 ? { assignment: { genericResources: decision.generics } } : {}),
        })
        break
      case 'explain':
        this.set({ ...task, status: { ...task.status, err: decision.reason } })
        break
      case 'shut down':
        this.set({ ...task, status: status(TaskState.Shutdown) })
        break
      case 'release':
        return assert.fail('no task here has a predecessor')
      default:
        decision satisfies never
    }
  }

  #setNode(id: string): void {
    const node = aNode({
      id,
      spec: {
        Availability: this.below(4) === 0 ? 'drain' : 'active',
        Labels: { zone: ['a', 'b', 'c'][this.below(4)] ?? '' },
      },
      status: { state: this.below(8) === 0 ? 'down' : 'ready', message: '', addr: '' },
      description: {
        Platform: { OS: 'linux', Architecture: this.below(3) === 0 ? 'arm64' : 'x86_64' },
        Resources: {
          NanoCPUs: 1e9 * (1 + this.below(8)),
          MemoryBytes: 2 ** 30,
          GenericResources: [{ DiscreteResourceSpec: { Kind: 'gpu', Value: this.below(3) } }],
        },
      },
    })
    const problem = this.below(3) === 0 ? { problem: 'not root' } : {}
    const placed = this.below(4) === 0 ? { ...node, dataPath: { addr: '', ...problem } } : node
    this.nodes.set(id, placed)
    this.planner.setNode(placed)
  }

  #createTasks(): void {
    const serviceId = `s${this.#next++}`
    const spec = this.#spec()
    const port = this.below(3)
    const ports = [{ PublishedPort: 8000 + port, PublishMode: 'host' }]
    const endpoint = this.below(4) === 0 ? { endpoint: { spec: {}, ports, virtualIPs: [] } } : {}
    const nodeId = this.below(6) === 0 ? this.#pick([...this.nodes.keys()]) : undefined
    const networks = this.below(4) === 0 ? [{ networkId: 'web', addresses: [], aliases: [] }] : []
    for (let slot = 1 + this.below(8); slot > 0; slot--) {
      const base = aTask({ id: `t${this.#next++}`, serviceId, slot, spec, networks, ...endpoint })
      this.set(nodeId === undefined ? base : { ...base, nodeId })
    }
  }

  #spec(): TaskSpec {
    const some = <T>(value: T): T[] => (this.below(4) === 0 ? [value] : [])
    const gpus = some({ DiscreteResourceSpec: { Kind: 'gpu', Value: 1 } })
    return {
      Resources: { Reservations: { NanoCPUs: this.below(3) * 5e8, GenericResources: gpus } },
      Placement: {
        Constraints: [...some('node.labels.zone==a'), ...some('node.labels.zone!=b')],
        Platforms: some({ OS: 'linux', Architecture: 'arm64' }),
        Preferences: some({ Spread: { SpreadDescriptor: 'node.labels.zone' } }),
        MaxReplicas: this.below(4) === 0 ? 1 : 0,
      },
    }
  }

  #changeTask(): void {
    const task = this.#pick([...this.tasks.values()])
    if (task === undefined) return
    if (this.below(3) === 0) {
      this.tasks.delete(task.id)
      this.planner.removeTask(task.id)
    } else if (this.below(2) === 0) this.set({ ...task, desiredState: TaskState.Shutdown })
    else if (task.nodeId !== undefined) this.set({ ...task, status: status(TaskState.Failed) })
  }

  #pick<T>(list: readonly T[]): T | undefined {
    return list[this.below(list.length)]
  }
}

/** Builds a node set from scratch, to compare with the incremental one. */
function recount({ nodes, tasks }: Cluster): NodeSet {
  const set = new NodeSet()
  for (const node of nodes.values()) set.setNode(node)
  for (const task of tasks.values()) set.setTask(task)
  return set
}

function summary(set: NodeSet, tasks: Iterable<Task>): unknown {
  const services = new Set(Array.from(tasks, ({ serviceId }) => serviceId ?? ''))
  const row = (state: NodeInfo) => ({
    id: state.node.id,
    cpus: state.freeNanoCpus,
    memory: state.freeMemoryBytes,
    generics: [...state.freeGenerics],
    active: state.active,
    services: [...services]
      .filter((id) => state.countActive(id) > 0)
      .map((id) => [id, state.countActive(id)]),
    ports: [8000, 8001, 8002].filter((port) => state.usesHostPort(`${port}/tcp`)),
  })
  return Array.from(set.nodes(), row).sort((a, b) => (a.id < b.id ? -1 : 1))
}

/** Checks that a task's error counts each node once. The max-replicas error is exempt, because it has no count. */
function checkReason({ id, status }: Task, nodeCount: number, context: string): void {
  const { err = '' } = status
  assert.match(err, /^no suitable node/, `${context}: ${id}`)
  const counts = [...err.matchAll(/(\d+) nodes?/g)].map(([, count]) => Number(count))
  const total = counts.reduce((sum, count) => sum + count, 0)
  const isWhole = err.includes('max replicas') ? total < nodeCount : total === nodeCount
  assert.ok(isWhole, `${context}: ${id} says "${err}" of ${nodeCount} nodes`)
}

/** Checks that each waiting task fits on no node, and reports that in its error. */
function checkWaiting(cluster: Cluster, set: NodeSet, context: string): void {
  for (const task of cluster.tasks.values()) {
    const isWaiting = task.status.state === TaskState.Pending && task.desiredState <= TaskState.Complete
    if (!isWaiting) continue
    const requirements = getRequirements(task, facts)
    const candidates =
      task.nodeId === undefined ? [...set.nodes()] : [set.get(task.nodeId)].flatMap((s) => s ?? [])
    const fitting = candidates.filter((state) => findFailingFilter(state, requirements) === undefined)
    assert.deepEqual(
      fitting.map(({ node }) => node.id),
      [],
      `${context}: ${task.id} would fit`,
    )
    if (task.nodeId === undefined) checkReason(task, candidates.length, context)
    else assert.notEqual(task.status.err, undefined, `${context}: ${task.id}`)
  }
}

for (const seed of seeds(4, 150)) {
  test(`incremental counts are correct, and no task that fits keeps waiting (seed ${seed})`, () => {
    const cluster = new Cluster(seed)
    let nowMs = 0
    for (let round = 0; round < 80; round++) {
      const context = `seed ${seed}, round ${round}`
      for (let changes = cluster.below(8); changes >= 0; changes--) {
        cluster.change()
        // Decisions and cluster changes interleave at random.
        if (cluster.below(3) === 0)
          for (const decision of cluster.planner.step(nowMs)) cluster.write(decision)
      }
      for (let quiet = 0; quiet < 3; quiet++) {
        nowMs += 1000
        for (let step = cluster.planner.step(nowMs); step.length > 0; step = cluster.planner.step(nowMs))
          for (const decision of step) cluster.write(decision, quiet > 0)
      }
      const set = recount(cluster)
      const tasks = [...cluster.tasks.values()]
      assert.deepEqual(summary(cluster.planner.nodes, tasks), summary(set, tasks), context)
      for (const { status, desiredState } of tasks)
        assert.ok(status.state !== TaskState.Pending || desiredState !== TaskState.Shutdown, context)
      checkWaiting(cluster, set, context)
    }
  })
}
