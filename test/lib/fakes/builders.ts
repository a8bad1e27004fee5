import { latestClusterVersion } from '../../../src/model/cluster/cluster-version.js'
import type { Cluster, Network, Node, RecordedMount, Service, Task } from '../../../src/model/objects.js'
import { TaskState } from '../../../src/model/tasks/task-state.js'
import type { TimedView } from '../../../src/store/store.js'

/** Builders for complete test objects. Tests pass only the fields that matter to them. */

const meta = { version: 1, createdAtMs: 0, updatedAtMs: 0 }

export function aCluster(fields: Partial<Cluster> = {}): Cluster {
  return {
    ...meta,
    id: 'cluster',
    spec: { Name: 'default' },
    clusterVersion: latestClusterVersion,
    rootCa: { certPem: '', lastForcedRotation: 0 },
    joinTokens: { worker: '', manager: '' },
    defaultAddressPools: null,
    subnetSize: 24,
    dataPathPort: 4789,
    blacklistedCertificates: {},
    ...fields,
  }
}

export function aNode(fields: Partial<Node> & { readonly id: string }): Node {
  return {
    ...meta,
    spec: { Labels: {}, Role: 'worker', Availability: 'active' },
    role: 'worker',
    build: { release: '0.1.0', clusterVersion: latestClusterVersion },
    description: {
      Hostname: fields.id,
      Platform: { Architecture: 'x86_64', OS: 'linux' },
      Resources: { NanoCPUs: 4e9, MemoryBytes: 8 * 2 ** 30 },
      Engine: { EngineVersion: '28.0.0', Labels: {}, Plugins: [{ Type: 'Log', Name: 'json-file' }] },
    },
    status: { state: 'ready', message: '', addr: '10.99.0.2' },
    ...fields,
  }
}

/** The fields of an object to build. Its name defaults to its ID. */
type Fields<T extends Service | Network> = Partial<Omit<T, 'spec'>> & {
  readonly id: string
  readonly spec?: Partial<T['spec']>
}

export function aService({ spec, ...fields }: Fields<Service>): Service {
  return {
    ...meta,
    spec: {
      Name: fields.id,
      ...(spec ?? {
        Labels: {},
        TaskTemplate: { ContainerSpec: { Image: 'busybox' } },
        Mode: { Replicated: { Replicas: 1 } },
      }),
    },
    specVersion: 0,
    ...fields,
  }
}

export function aTask(fields: Partial<Task> & { readonly id: string }): Task {
  return {
    ...meta,
    spec: { ContainerSpec: { Image: 'busybox' } },
    specVersion: 0,
    slot: 1,
    serviceAnnotations: { name: fields.serviceId ?? '', labels: {} },
    status: { state: TaskState.Pending, timestampMs: 0, message: 'pending task scheduling' },
    desiredState: TaskState.Running,
    networks: [],
    ...fields,
  }
}

export function aNetwork({ spec = { Driver: 'overlay' }, ...fields }: Fields<Network>): Network {
  return { ...meta, spec: { Name: fields.id, ...spec }, ...fields }
}

/** Returns the object without the fields that the store fills in. */
export function newObject<T extends { version: number; createdAtMs: number; updatedAtMs: number }>(
  object: T,
): Omit<T, 'version' | 'createdAtMs' | 'updatedAtMs'> {
  const { version: _version, createdAtMs: _created, updatedAtMs: _updated, ...fields } = object
  return fields
}

/** The record that replica 1 of a service has written to `/d`. */
export function aRecordedMount(serviceName: string): RecordedMount {
  return { serviceName, serviceId: serviceName, slot: 1, target: '/d', subpath: '', isReadOnly: false }
}

/** Gives tables a clock that stands still. */
export const timed = (view: TimedView['view'], nowMs = 0): TimedView => ({
  view,
  clock: { nowMs: () => nowMs },
})
