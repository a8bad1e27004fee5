import type { Network, Node, Service, Task } from '../../../../../src/model/objects.js'
import { vxlanIdsOption } from '../../../../../src/model/objects.js'
import type { NetworkSpec } from '../../../../../src/model/spec/index.js'
import { TaskState } from '../../../../../src/model/tasks/task-state.js'
import { aNetwork, aNode, aService, aTask } from '../../../../lib/fakes/builders.js'

/** Builds an allocated overlay network. `number` makes its addresses unique. */

export function overlay(id: string, number: number, spec: NetworkSpec = {}): Network {
  return aNetwork({
    id,
    spec: { Name: id, Driver: 'overlay', ...spec },
    driverState: {
      name: 'overlay',
      options: { ...spec.Options, [vxlanIdsOption]: String(4096 + number) },
    },
    ipam: { driver: 'default', configs: [{ subnet: `10.0.${number}.0/24`, gateway: `10.0.${number}.1` }] },
  })
}

export function nodeWithDataPath(id: string, index: number, fields: Partial<Node> = {}): Node {
  const status = { state: 'ready' as const, message: '', addr: `192.0.2.${index}` }
  return aNode({ id, index, status, dataPath: { addr: '' }, ...fields })
}

export function balanced(id: string, networkIds: readonly string[], fields: Partial<Service> = {}): Service {
  const virtualIPs = networkIds.map((networkId) => ({ networkId, addr: '10.0.9.9/24' }))
  const Networks = networkIds.filter((networkId) => networkId !== 'ingress').map((Target) => ({ Target }))
  const ports = networkIds.includes('ingress') ? [{ TargetPort: 80, PublishedPort: 8080 }] : []
  return aService({
    id,
    spec: { Name: id, TaskTemplate: { Networks } },
    endpoint: { spec: {}, ports, virtualIPs },
    ...fields,
  })
}

export function runs(
  id: string,
  nodeId: string,
  networkIds: readonly string[],
  fields: Partial<Task> = {},
): Task {
  return aTask({
    id,
    nodeId,
    serviceId: 'web',
    status: { state: TaskState.Running, timestampMs: 0, message: 'started' },
    networks: networkIds.map((networkId) => ({ networkId, addresses: ['10.0.1.7/24'], aliases: [] })),
    ...fields,
  })
}
