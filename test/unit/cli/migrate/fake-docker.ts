import { DaemonError } from '../../../../src/cli/daemon-client.js'
import type { ApiTask } from '../../../../src/cli/migrate/swarm-objects.js'
import { RecordedSwarm } from './fixture.js'

/** Docker's managers, reduced to replicas, pauses, and constraints on node IDs. Like Docker, they ignore volumes. */
export class FakeDocker extends RecordedSwarm {
  /** The names of the services that were updated. */
  readonly updates: string[] = []
  readonly #model: RecordedSwarm['objects']['tasks'][number]
  #created = 0

  /** `db` has its data on `w1`. The three slots of `local` have theirs on `w1`, `m3` and `m2`. `dual` has none. */
  constructor() {
    super()
    for (const id of ['m2', 'm3', 'w1']) this.addNode(id)
    this.container('local').Mounts = [{ Type: 'volume', Source: 'shard-{{.Task.Slot}}', Target: '/data' }]
    for (const name of ['db', 'local']) this.task(name).NodeID = 'w1'
    this.addReplicas('local', 'm3', 'm2')
    this.#model = this.task('dual')
    this.objects.services = ['db', 'local', 'dual'].map((name) => this.service(name))
    this.objects.tasks = this.objects.tasks.filter(
      ({ ServiceID }) => this.#serviceOf(ServiceID) !== undefined,
    )
  }

  /** The node of each slot of a service. */
  nodesOf(name: string): readonly (string | undefined)[] {
    const tasks = this.objects.tasks.filter(({ ServiceID }) => ServiceID === this.service(name).ID)
    return tasks.sort((a, b) => (a.Slot ?? 0) - (b.Slot ?? 0)).map(({ NodeID }) => NodeID)
  }

  /** Ends the tasks of a node. Their replacements wait for a node. */
  stopTasks(nodeId: string): void {
    this.objects.tasks = this.objects.tasks.filter(({ NodeID }) => NodeID !== nodeId)
    this.orchestrate()
  }

  /** Fills and empties slots, and replaces waiting tasks whose spec has changed. */
  orchestrate(): void {
    const before = this.objects.tasks
    this.objects.tasks = this.objects.services.flatMap(
      ({ ID: ServiceID, Spec: { Mode, TaskTemplate: Spec = {} } }) =>
        Array.from({ length: Mode?.Replicated?.Replicas ?? 0 }, (_, at) => {
          const task = before.find((one) => one.ServiceID === ServiceID && one.Slot === at + 1)
          if (task !== undefined && (task.NodeID !== undefined || task.Spec === Spec)) return task
          const { NodeID: _none, ...model } = this.#model
          const Status = { ...model.Status, State: 'pending' }
          return { ...model, ID: `new-${this.#created++}`, ServiceID, Slot: at + 1, Spec, Status }
        }),
    )
    this.#schedule()
  }

  respond(method: string, url: URL, body?: object): unknown {
    const { objects } = this
    const [, kind = '', id] = url.pathname.split('/')
    if (kind === 'swarm') return id === undefined ? objects.swarm : { UnlockKey: '' }
    if (kind === 'tasks') return tasksFor(url, objects.tasks)
    if (kind === 'networks' || kind === 'secrets' || kind === 'configs') return objects[kind]
    if (id === undefined) return kind === 'nodes' ? objects.nodes : objects.services
    const object = kind === 'nodes' ? this.node(id) : this.#serviceOf(id)
    if (object === undefined) throw new DaemonError(404, `service ${id} not found`)
    if (method === 'GET') return object
    Object.assign(object, { Spec: body })
    if (kind === 'services') this.updates.push(object.Spec.Name ?? '')
    // The scheduler is faster than the orchestrator.
    return this.#schedule()
  }

  #serviceOf(id: string | undefined) {
    return this.objects.services.find(({ ID }) => ID === id)
  }

  #schedule(): void {
    const { nodes, tasks } = this.objects
    for (const task of tasks.filter(({ NodeID }) => NodeID === undefined)) {
      const allows = (id: string) => (text: string) => text.endsWith(`=${id}`) === text.includes('==')
      const load = (id: string) =>
        tasks.filter((one) => one.NodeID === id && one.ServiceID === task.ServiceID).length
      const [best] = nodes
        .filter(
          ({ ID, Spec }) =>
            Spec.Availability === 'active' && (task.Spec.Placement?.Constraints ?? []).every(allows(ID)),
        )
        .sort((a, b) => load(a.ID) - load(b.ID))
      if (best !== undefined) Object.assign(task, { NodeID: best.ID, Status: this.#model.Status })
    }
  }
}

/** Applies the filters `node` and `service` of a request. */
export function tasksFor(url: URL, tasks: readonly ApiTask[]): readonly ApiTask[] {
  const { node, service } = JSON.parse(url.searchParams.get('filters') ?? '{}') as Record<
    string,
    string[] | undefined
  >
  return tasks.filter(
    ({ NodeID = '', ServiceID = '' }) =>
      (node?.includes(NodeID) ?? true) && (service?.includes(ServiceID) ?? true),
  )
}
