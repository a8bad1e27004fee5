import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import type { DockerApi } from '../../../src/migrate/docker-api.js'
import type { DockerSwarm } from '../../../src/migrate/plan/objects.js'
import type { Inventory, MigrationPlan } from '../../../src/migrate/protocol.js'
import {
  isRunning,
  type ApiNode,
  type ApiTask,
  type ReplicaData,
  type SkepSwarm,
  type SwarmObjects,
} from '../../../src/migrate/swarm-objects.js'
import { anInventory } from '../../lib/fakes/imported-swarm.js'

type Writable<T> = { -readonly [K in keyof T]: Writable<T[K]> }

/** The responses of dockerd 28.5 for `lib/engines/odd-swarm.ts`. `contract/dockerd.soak` says how to record it again. */
const original = readFileSync('test/unit/migrate/recordings/odd-swarm.json', 'utf8')
const recording = original.replaceAll(/(?<="NodeID":")\w+/.exec(original)?.[0] ?? assert.fail(), 'm1')

/** A copy of the recorded swarm, which a test may change. Its only node is the manager `m1`. */
export class RecordedSwarm implements DockerSwarm, SkepSwarm {
  readonly objects: Writable<SwarmObjects>
  readonly inventories = new Map<string, Writable<Inventory>>()
  readonly replicaData: ReplicaData[] = []
  readonly hidden = {
    secrets: new Map<string, string>(),
    logins: new Map<string, { current: string; previous: string }>(),
    rootKeyPem: '',
    removedNodes: new Map<string, number | undefined>(),
  }

  constructor() {
    type Recording = Pick<Inventory, 'taskContainers' | 'volumes'> & { objects: Writable<SwarmObjects> }
    const { objects, ...data } = JSON.parse(recording) as Recording
    this.objects = objects
    this.node('m1').Description.Hostname = 'host-m1'
    this.#addInventory('m1', data)
    for (const { ID } of objects.secrets) this.hidden.secrets.set(ID, btoa('hunter2'))
  }

  node(id: string) {
    return this.objects.nodes.find(({ ID }) => ID === id) ?? assert.fail(id)
  }

  inventory(nodeId: string) {
    return this.inventories.get(nodeId) ?? assert.fail(nodeId)
  }

  network(name: string) {
    return this.objects.networks.find(({ Name }) => Name === name) ?? assert.fail(name)
  }

  service(name: string) {
    return this.objects.services.find(({ Spec }) => Spec.Name === name) ?? assert.fail(name)
  }

  template(name: string) {
    return this.service(name).Spec.TaskTemplate ?? assert.fail(name)
  }

  container(name: string) {
    return this.template(name).ContainerSpec ?? assert.fail(name)
  }

  /** Returns a task of a service, a running one if there is any. */
  task(name: string) {
    const tasks = this.objects.tasks.filter(({ ServiceID }) => ServiceID === this.service(name).ID)
    return tasks.find(isRunning) ?? tasks[0] ?? assert.fail(name)
  }

  /** Adds a node. It is a manager if its ID begins with `m`. */
  addNode(ID: string): void {
    const { ManagerStatus: _status, ...node } = structuredClone<Writable<ApiNode>>(this.node('m1'))
    const Addr = `10.200.0.${this.objects.nodes.length + 2}`
    const isManager = ID.startsWith('m')
    this.objects.nodes.push({
      ...node,
      ID,
      Spec: { ...node.Spec, Role: isManager ? 'manager' : 'worker' },
      Description: { ...node.Description, Hostname: `host-${ID}` },
      Status: { State: 'ready', Addr },
      ...(isManager && { ManagerStatus: { Reachability: 'reachable', Addr: `${Addr}:2377` } }),
    })
    this.#addInventory(ID)
  }

  /** Scales a replicated service up by one running task on each of these nodes. */
  addReplicas(name: string, ...nodeIds: readonly string[]): void {
    const { Replicated = assert.fail(name) } = this.service(name).Spec.Mode ?? {}
    for (const NodeID of nodeIds) {
      const Slot = (Replicated.Replicas = (Replicated.Replicas ?? 0) + 1)
      const { NetworksAttachments: _addresses, ...task } = structuredClone(this.task(name))
      this.objects.tasks.push({ ...task, ID: `${name}-${Slot}`, Slot, NodeID })
    }
  }

  /** Lets a task fail, and adds the task that waits on another node to replace it. */
  crash(task: Writable<ApiTask>, NodeID: string): void {
    const CreatedAt = new Date(Date.parse(task.CreatedAt) + 1000).toISOString()
    const Status = { ...task.Status, State: 'ready' }
    this.objects.tasks.push({ ...task, ID: `${task.ID}+`, CreatedAt, NodeID, DesiredState: 'ready', Status })
    task.DesiredState = 'shutdown'
    task.Status.State = 'failed'
  }

  #addInventory(nodeId: string, fields: Partial<Inventory> = {}): void {
    this.inventories.set(
      nodeId,
      anInventory({ hostname: `host-${nodeId}`, ...fields }) as Writable<Inventory>,
    )
  }
}

/** The plan of a switch of the managers `m1` and `m2`, and the worker `w1`. */
export const aPlan = (fields: Partial<MigrationPlan> = {}): MigrationPlan => ({
  id: 'first',
  goal: 'switch',
  coordinatorId: 'm1',
  hosts: [
    { nodeId: 'm1', hostname: 'host-m1', addr: '10.0.0.1', managerAddr: '10.0.0.1:2377', wasActive: true },
    { nodeId: 'm2', hostname: 'host-m2', addr: '10.0.0.2', managerAddr: '10.1.0.2:4000', wasActive: true },
    { nodeId: 'w1', hostname: 'host-w1', addr: '10.0.0.3', wasActive: true },
  ],
  graceSeconds: {},
  digests: [],
  placements: [],
  ...fields,
})

/** A daemon whose responses come from a function. */
export function fakeApi(respond: (method: string, url: URL, body?: object) => unknown): DockerApi {
  const send: DockerApi['send'] = (method, path, body) =>
    new Promise((resolve) => resolve(respond(method, new URL(path, 'http://daemon'), body)))
  return { send, get: (path) => send('GET', path) as Promise<never> }
}
