import { once } from 'node:events'
import type { TestContext } from 'node:test'
import { connectionPair } from '../../../src/env/connection-pair.js'
import type { ApiCaller, UserRole } from '../../../src/model/access/access.js'
import { oldestFirst } from '../../../src/model/access/audit.js'
import { stackLabel } from '../../../src/model/stacks/stack.js'
import { TaskState } from '../../../src/model/tasks/task-state.js'
import type { Store } from '../../../src/store/store.js'
import { aTask, newObject } from '../../lib/fakes/builders.js'
import { settle, SimulatedEnv } from '../../lib/fakes/simulated-env.js'
import { shopService } from '../../lib/attacks/escapes.js'
import { testApp, type TestFeatures } from './fake-backend.js'

export const ci = { name: 'ci', from: '203.0.113.7', fingerprint: 'key' }
export const root = { name: 'local', from: 'unix socket' }
export const foreign = { [stackLabel]: 'zebra' }

/** Every connection has the same caller, which a test may change, unless it has its own. */
class OneCaller extends WeakMap<object, ApiCaller> {
  caller: ApiCaller = ci

  readonly byConnection = new WeakMap<object, ApiCaller>()

  override get(connection: object): ApiCaller {
    return this.byConnection.get(connection) ?? this.caller
  }
}

/** Returns an app whose caller is a user of `shop`, beside the services `zebra_web` and `web` of another stack. */
export async function userApp(t: TestContext, role: UserRole = 'deploy', features: TestFeatures = {}) {
  const callers = new OneCaller()
  const env = new SimulatedEnv(1)
  const { app, store, control, swarm } = testApp(env, { ...features, callers })
  t.after(() => app.close())
  const { fingerprint } = ci
  await store.update((tx) =>
    tx.create('users', { id: 'ci', role, stacks: ['shop'], expiresAtMs: tx.nowMs + 1e9, fingerprint }),
  )
  for (const name of ['zebra_web', 'web'])
    await control.createService({ spec: shopService(name, { Labels: foreign }) })
  const post = (url: string, payload: object) => app.inject({ method: 'POST', url, payload })
  const records = () => store.view.audit.list().toSorted(oldestFirst)
  const summary = async () => {
    await settle()
    return records().map(({ action, stack, result, reason }) =>
      [`${action} (${stack})`, result, reason ?? []].flat().join(': '),
    )
  }
  /** Sends a request on a new connection, and returns the client's end after the first bytes of the response. */
  const open = async (line: string, ...headers: string[]) => {
    await app.ready()
    const [near, far] = connectionPair()
    app.server.emit('connection', far)
    near.write([`${line} HTTP/1.1`, 'Host: a', ...headers, '\r\n'].join('\r\n'))
    return { head: String((await once(near, 'data'))[0]), isOpen: () => !far.destroyed }
  }
  return { app, env, store, control, swarm, callers, post, records, summary, open }
}

/** Adds the running task `shop_web.1.own` on a node. */
export function addOwnTask(store: Store, nodeId: string) {
  const container = { containerId: 'c'.repeat(64), pid: 1, exitCode: 0 }
  const task = aTask({
    id: 'own',
    slot: 1,
    nodeId,
    serviceAnnotations: { name: 'shop_web', labels: { [stackLabel]: 'shop' } },
    status: { state: TaskState.Running, message: '', timestampMs: 0, container },
  })
  return store.update((tx) => void tx.create('tasks', newObject(task)))
}
