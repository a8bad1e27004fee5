import assert from 'node:assert/strict'
import { Dispatcher, type DispatcherOptions } from '../../../../src/manager/dispatcher/index.js'
import { epoch } from '../../../../src/model/cluster/data-format.js'
import type { DataPathDescription } from '../../../../src/model/networks/data-path.js'
import type { NodeDescription } from '../../../../src/model/spec/index.js'
import { TaskState } from '../../../../src/model/tasks/task-state.js'
import type { Store } from '../../../../src/store/store.js'
import { encodeMessage, type AgentMessage, type ManagerMessage } from '../../../../src/wire/index.js'
import { aNode, aTask, newObject } from '../../../lib/fakes/builders.js'
import { instantStore } from '../../../lib/fakes/instant-store.js'
import { MemoryLink, type MemoryConnection } from '../../../lib/fakes/memory-connection.js'
import { runFor } from '../../../lib/fakes/run-for.js'
import { SimulatedEnv } from '../../../lib/fakes/simulated-env.js'

/** The agent's end of a connection, driven by hand. */
export class FakeAgent {
  readonly nodeId: string
  readonly link = new MemoryLink()
  readonly near: MemoryConnection
  readonly far: MemoryConnection
  readonly messages: ManagerMessage[] = []
  readonly frames: Buffer[] = []

  constructor(nodeId: string) {
    this.nodeId = nodeId
    ;[this.near, this.far] = this.link.ends
    this.near.onMessage((data) => {
      if (typeof data === 'string') this.messages.push(JSON.parse(data) as ManagerMessage)
      else this.frames.push(data)
    })
  }

  say(message: AgentMessage): void {
    this.near.send(encodeMessage(message))
  }

  of<T extends ManagerMessage['type']>(type: T): Extract<ManagerMessage, { type: T }>[] {
    return this.messages.filter(
      (message): message is Extract<ManagerMessage, { type: T }> => message.type === type,
    )
  }

  last<T extends ManagerMessage['type']>(type: T): Extract<ManagerMessage, { type: T }> {
    const message = this.of(type).at(-1)
    assert.ok(message !== undefined, `a message of type ${type} came`)
    return message
  }
}

export const description: NodeDescription = { Hostname: 'h', Resources: { NanoCPUs: 1e9 } }

export class Fixture {
  readonly env: SimulatedEnv
  readonly store: Store
  readonly #options: Partial<DispatcherOptions>
  dispatcher: Dispatcher

  private constructor(env: SimulatedEnv, store: Store, options: Partial<DispatcherOptions>) {
    this.env = env
    this.store = store
    this.#options = options
    this.dispatcher = new Dispatcher(env, store, { managerId: 'm1', ...options })
  }

  /** Starts a leader with nodes `n1` and `n2`, which have not connected yet. */
  static async start(
    options: { store?: (env: SimulatedEnv) => Store; dispatcher?: Partial<DispatcherOptions> } = {},
  ): Promise<Fixture> {
    const env = new SimulatedEnv(1)
    const fixture = new Fixture(env, options.store?.(env) ?? instantStore(env), options.dispatcher ?? {})
    const write = fixture.store.update((tx) => {
      for (const id of ['n1', 'n2'])
        tx.create('nodes', newObject(aNode({ id, status: { state: 'unknown', message: '', addr: '' } })))
    })
    await runFor(env, 1000)
    await write
    fixture.dispatcher.start()
    return fixture
  }

  run(ms: number): Promise<void> {
    return runFor(this.env, ms)
  }

  accept(nodeId = 'n1'): FakeAgent {
    const agent = new FakeAgent(nodeId)
    this.dispatcher.accept(agent.far, { nodeId }, `10.1.2.${2 + (Number(nodeId.slice(1)) || 0)}`)
    return agent
  }

  /** Opens a session, sends `hello`, and waits for the assignments. */
  async open(nodeId = 'n1', dataPath?: DataPathDescription): Promise<FakeAgent> {
    const agent = this.accept(nodeId)
    agent.say({ type: 'hello', protocol: epoch, description, ...(dataPath !== undefined && { dataPath }) })
    await this.run(10)
    return agent
  }

  node(id = 'n1') {
    return this.store.view.nodes.get(id)
  }

  async addTask(id: string, nodeId = 'n1'): Promise<void> {
    const status = { state: TaskState.Assigned, timestampMs: 0, message: 'assigned' }
    await this.store.update(
      (tx) => void tx.create('tasks', newObject(aTask({ id, nodeId, status, serviceId: 'web' }))),
    )
  }

  /** Adds nodes in the state `down`. */
  async addNodes(count: number): Promise<void> {
    const status = { state: 'down' as const, message: '', addr: '' }
    for (let from = 0; from < count; from += 1000) {
      await this.store.update((tx) => {
        for (let at = from; at < Math.min(from + 1000, count); at++)
          tx.create('nodes', newObject(aNode({ id: `crowd${at}`, status })))
      })
    }
  }

  async changeLeader(formerLeaderId?: string): Promise<void> {
    await this.dispatcher.stop()
    this.dispatcher = new Dispatcher(this.env, this.store, { ...this.#options, managerId: 'm2' })
    this.dispatcher.start(formerLeaderId)
  }
}
