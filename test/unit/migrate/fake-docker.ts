import { isDeepStrictEqual } from 'node:util'
import { DaemonError } from '../../../src/client/daemon-client.js'
import type { ApiTask } from '../../../src/migrate/swarm-objects.js'
import type { ServiceSpec } from '../../../src/model/spec/index.js'
import { RecordedSwarm } from './fixture.js'

type Task = RecordedSwarm['objects']['tasks'][number]
type Service = RecordedSwarm['objects']['services'][number]

const withoutPlacement = ({ Placement: _placement, ...rest }: ApiTask['Spec']) => rest

/**
 * Docker's managers, reduced to replicas, updates, pauses, and constraints on node IDs. Like Docker, they ignore
 * volumes. They may schedule a waiting task with an outdated spec, but never one that an update has passed over.
 */
export class FakeDocker extends RecordedSwarm {
  /** The names of the services that were updated. */
  readonly updates: string[] = []
  /** The tasks that got a node. */
  readonly starts: ApiTask[] = []
  /** The saved data of configs that were created, by name. */
  readonly configs = new Map<string, unknown>()
  readonly #model: Task
  /** The services whose last change was a rollback. */
  readonly #rolledBack = new Set<string>()
  readonly #forgotten = new Set<string>()
  readonly #replacements = new Set<string>()
  #created = 0

  /** `db` has its data on `w1`. The three slots of `local` have theirs on `w1`, `m3` and `m2`. `dual` has none. */
  constructor() {
    super()
    for (const id of ['m2', 'm3', 'w1']) this.addNode(id)
    this.container('local').Mounts = [{ Type: 'volume', Source: 'shard-{{.Task.Slot}}', Target: '/data' }]
    for (const name of ['db', 'local']) this.task(name).NodeID = 'w1'
    this.addReplicas('local', 'm3', 'm2')
    for (const name of ['db', 'local']) this.updated(name)
    this.#model = this.task('dual')
    this.objects.services = ['db', 'local', 'dual'].map((name) => this.service(name))
    this.objects.tasks = this.objects.tasks.filter(
      ({ ServiceID }) => this.#serviceOf(ServiceID) !== undefined,
    )
  }

  /** Makes it so that the service was updated from the image `old`, with these other differences. */
  updated(name: string, previous: ServiceSpec = {}): void {
    const service = this.service(name)
    const { TaskTemplate } = service.Spec
    const ContainerSpec = {
      ...TaskTemplate?.ContainerSpec,
      Image: 'old',
      ...previous.TaskTemplate?.ContainerSpec,
    }
    Object.assign(service, {
      PreviousSpec: { ...service.Spec, ...previous, TaskTemplate: { ...TaskTemplate, ContainerSpec } },
    })
    for (const task of this.objects.tasks) if (task.ServiceID === service.ID) task.Spec = TaskTemplate ?? {}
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

  /** Fills and empties slots, and continues the updates. */
  orchestrate(): void {
    this.objects.tasks = this.objects.services.flatMap((service) => this.#tasksOf(service))
    this.#schedule()
  }

  /** Like Docker's updater, it replaces further tasks only when the last ones run. */
  #tasksOf({
    ID: ServiceID,
    Spec: { Mode, TaskTemplate: Spec = {}, UpdateConfig, RollbackConfig },
  }: Service) {
    const { Parallelism = 1, Order } = (this.#rolledBack.has(ServiceID) ? RollbackConfig : UpdateConfig) ?? {}
    const { NodeID: _none, ...model } = this.#model
    const Status = { ...model.Status, State: 'pending' }
    const create = (Slot: number): Task => ({
      ...model,
      ID: `new-${this.#created++}`,
      ServiceID,
      Slot,
      Spec,
      Status,
    })
    const isCurrent = (task: Task) =>
      task.NodeID === undefined
        ? isDeepStrictEqual(task.Spec, Spec)
        : isDeepStrictEqual(withoutPlacement(task.Spec), withoutPlacement(Spec))
    let free = Parallelism || Infinity
    return Array.from({ length: Mode?.Replicated?.Replicas ?? 0 }, (_, at) => {
      const slot = this.objects.tasks.filter((one) => one.ServiceID === ServiceID && one.Slot === at + 1)
      const current = slot.find(isCurrent)
      if (slot.length === 0) return [create(at + 1)]
      if (current?.NodeID !== undefined) return [current]
      if (current !== undefined && this.#replacements.has(current.ID)) free--
      if (current !== undefined || free-- <= 0) return slot
      const replacement = create(at + 1)
      this.#replacements.add(replacement.ID)
      return Order === 'start-first' ? [...slot, replacement] : [replacement]
    }).flat()
  }

  respond(method: string, url: URL, body?: object): unknown {
    const { objects } = this
    const [, kind = '', id] = url.pathname.split('/')
    if (kind === 'swarm') return id === undefined ? objects.swarm : { UnlockKey: '' }
    if (kind === 'tasks') return tasksFor(url, objects.tasks)
    if (kind === 'configs' && id !== undefined) return this.#config(method, id, body)
    if (kind === 'networks' || kind === 'secrets' || kind === 'configs') return objects[kind]
    if (id === undefined && kind === 'nodes') return objects.nodes
    if (id === undefined)
      return objects.services.filter(({ ID }) => filtersOf(url)['id']?.includes(ID) ?? true)
    const object = kind === 'nodes' ? this.node(id) : this.#serviceOf(id)
    if (object === undefined) throw new DaemonError(404, `service ${id} not found`)
    if (method === 'GET') return object
    const service = this.#serviceOf(id)
    if (service === undefined) {
      Object.assign(object, { Spec: body })
      return this.#schedule()
    }
    const isRollback = url.searchParams.has('rollback')
    if (
      (body as ServiceSpec).TaskTemplate?.ContainerSpec?.Secrets?.some(
        ({ SecretID }) => SecretID === 'removed',
      )
    )
      throw new DaemonError(400, 'secret not found')
    Object.assign(service, { Spec: isRollback ? service.PreviousSpec : body, PreviousSpec: service.Spec })
    this.#rolledBack[isRollback ? 'add' : 'delete'](id)
    this.updates.push(service.Spec.Name ?? '')
    for (const { ID, NodeID, Spec } of objects.tasks.filter(({ ServiceID }) => ServiceID === id)) {
      this.#replacements.delete(ID)
      if (NodeID === undefined && isDeepStrictEqual(Spec, service.Spec.TaskTemplate)) this.#forgotten.add(ID)
    }
    // The scheduler is faster than the orchestrator.
    this.#schedule()
    return this.orchestrate()
  }

  #config(method: string, name: string, body: { readonly Name?: string } = {}): unknown {
    const { Name = name } = body
    if (method !== 'POST' && !this.configs.has(name)) throw new DaemonError(404, `config ${name} not found`)
    if (method === 'DELETE') return this.configs.delete(name)
    if (method === 'GET') return { Spec: this.configs.get(name) }
    if (this.configs.has(Name)) throw new DaemonError(409, `config ${Name} already exists`)
    return this.configs.set(Name, body)
  }

  #serviceOf(id: string | undefined) {
    return this.objects.services.find(({ ID }) => ID === id)
  }

  #schedule(): void {
    const { nodes, tasks } = this.objects
    for (const task of tasks.filter(({ ID, NodeID }) => NodeID === undefined && !this.#forgotten.has(ID))) {
      const allows = (id: string) => (text: string) => text.endsWith(`=${id}`) === text.includes('==')
      const load = (id: string) =>
        tasks.filter((one) => one.NodeID === id && one.ServiceID === task.ServiceID).length
      const [best] = nodes
        .filter(
          ({ ID, Spec }) =>
            Spec.Availability === 'active' && (task.Spec.Placement?.Constraints ?? []).every(allows(ID)),
        )
        .sort((a, b) => load(a.ID) - load(b.ID))
      if (best !== undefined)
        this.starts.push(Object.assign(task, { NodeID: best.ID, Status: this.#model.Status }))
    }
  }
}

const filtersOf = (url: URL) =>
  JSON.parse(url.searchParams.get('filters') ?? '{}') as Record<string, string[] | undefined>

/** Applies the filters `node` and `service` of a request. */
export function tasksFor(url: URL, tasks: readonly ApiTask[]): readonly ApiTask[] {
  const { node, service } = filtersOf(url)
  return tasks.filter(
    ({ NodeID = '', ServiceID = '' }) =>
      (node?.includes(NodeID) ?? true) && (service?.includes(ServiceID) ?? true),
  )
}
