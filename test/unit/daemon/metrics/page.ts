import type { Collector } from '../../../../src/daemon/metrics/collector.js'
import { Metrics } from '../../../../src/daemon/metrics/index.js'
import type { ManagerPart } from '../../../../src/manager/part.js'
import { TaskState } from '../../../../src/model/tasks/task-state.js'
import { aNetwork, aNode, aService, aTask } from '../../../lib/fakes/builders.js'
import { activeManager, testApp } from '../../routes/fake-backend.js'

/** Returns the metrics of a two-node swarm in which one node is down, and a stack's service has lost a replica. */
export async function page(
  change: (tested: ReturnType<typeof testApp>) => void = () => undefined,
  { parts = [], collectors = [] }: { parts?: readonly ManagerPart[]; collectors?: readonly Collector[] } = {},
): Promise<string> {
  const tested = testApp(undefined, { parts })
  const { env, store, swarm, engine } = tested
  const spec = {
    Name: 'shop_web',
    Labels: { 'com.docker.stack.namespace': 'shop' },
    TaskTemplate: { Resources: { Reservations: { NanoCPUs: 1.5e9, MemoryBytes: 2 ** 30 } } },
    Mode: { Replicated: { Replicas: 2 } },
  }
  const status = { state: TaskState.Running, timestampMs: 0, message: '' }
  const task = { serviceId: 'web', spec: spec.TaskTemplate, status }
  const ipam = { driver: 'default', configs: [{ subnet: '10.0.1.0/24', gateway: '10.0.1.1' }] }
  store.restore(1, [
    { table: 'nodes', object: aNode({ id: activeManager.nodeId, role: 'manager' }) },
    { table: 'nodes', object: aNode({ id: 'b', status: { state: 'down', message: '', addr: '' } }) },
    { table: 'services', object: aService({ id: 'web', spec }) },
    { table: 'tasks', object: aTask({ ...task, id: 't1', slot: 1, nodeId: activeManager.nodeId }) },
    { table: 'tasks', object: aTask({ ...task, id: 't2', slot: 2, nodeId: 'b' }) },
    { table: 'networks', object: aNetwork({ id: 'n', ipam }) },
  ])
  const info = { ServerVersion: '28.5.2', NCPU: 2, ContainersRunning: 3 }
  engine.respond = () => ({ status: 200, json: info })
  change(tested)
  const metrics = new Metrics(collectors)
  metrics.measure('scheduling', 700)
  const text = await metrics.text(env, { swarm, engine, daemon: { hostname: 'a' } } as never)
  await tested.app.close()
  return text
}
