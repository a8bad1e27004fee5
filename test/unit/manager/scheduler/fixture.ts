import type { Node, Service, Task } from '../../../../src/model/objects.js'
import { TaskState } from '../../../../src/model/tasks/task-state.js'
import { LoopRunner, type LoopFactory } from '../../../../src/manager/loop/loop.js'
import type { Store } from '../../../../src/store/store.js'
import { aTask, newObject } from '../../../lib/fakes/builders.js'
import { memoryStore } from '../../../lib/fakes/memory-log.js'
import { settle, SimulatedEnv } from '../../../lib/fakes/simulated-env.js'

interface Objects {
  readonly nodes: readonly Node[]
  readonly tasks: readonly Task[]
  readonly services?: readonly Service[]
}

async function fill(store: Store, { nodes, tasks, services = [] }: Objects): Promise<void> {
  await store.update((tx) => {
    for (const node of nodes) tx.create('nodes', newObject(node))
    for (const service of services) tx.create('services', newObject(service))
    for (const task of tasks) tx.create('tasks', newObject(task))
  })
}

/** Starts one control loop on a leader whose store already has these objects. */
export async function startLoop(loop: LoopFactory, objects: Objects) {
  const env = new SimulatedEnv()
  const { store, log } = memoryStore(env)
  await fill(store, objects)
  new LoopRunner(env, store, [loop]).start()
  /** Advances the clock by `ms`, and runs the loop until it is idle. */
  const run = async (ms = 0) => {
    await env.advanceAsync(ms)
    for (let turn = 0; turn < 20; turn++) {
      await env.advanceAsync(0)
      await settle()
    }
  }
  return { env, store, log, run }
}

/** Builds a task that has been running on a node for a long time. */
export function runningTask(id: string, nodeId: string, fields: Partial<Task> = {}): Task {
  const status = { state: TaskState.Running, timestampMs: 0, message: 'started' }
  return aTask({ id, nodeId, serviceId: 'web', status, ...fields })
}
