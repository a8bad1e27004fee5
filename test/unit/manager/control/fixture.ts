import assert from 'node:assert/strict'
import type { ControlOptions } from '../../../../src/manager/control/control.js'
import { createControl, type Control } from '../../../../src/manager/control/index.js'
import type { StackSpec } from '../../../../src/manager/control/interface.js'
import { latestClusterVersion } from '../../../../src/model/cluster/cluster-version.js'
import { SwarmError, type ErrorCode } from '../../../../src/model/errors.js'
import type { Cluster, Network, Node, Service } from '../../../../src/model/objects.js'
import type { ServiceSpec, WithName } from '../../../../src/model/spec/index.js'
import { defaultSwarmSpec } from '../../../../src/model/cluster/cluster-defaults.js'
import { Store, type Tx } from '../../../../src/store/store.js'
import { SimulatedEnv } from '../../../lib/fakes/simulated-env.js'

/** A store that commits every write immediately, with a `Control` on top. */
export class Fixture {
  readonly env = new SimulatedEnv(7)
  readonly store: Store
  readonly control: Control
  #index = 0

  constructor(options: ControlOptions = {}) {
    this.store = new Store(this.env, {
      propose: (data) => {
        const index = ++this.#index
        queueMicrotask(() => this.store.apply(index, data))
        return index
      },
    })
    this.control = createControl(this.env, this.store, options)
  }

  write(fn: (tx: Tx) => void): Promise<void> {
    return this.store.update((tx) => {
      fn(tx)
    })
  }

  async addIngress(): Promise<Network> {
    await this.write((tx) =>
      tx.create('networks', { id: 'ingressid', spec: { Name: 'ingress', Driver: 'overlay', Ingress: true } }),
    )
    return this.get('networks', 'ingressid')
  }

  async addNode(id: string, fields: Partial<Node> = {}): Promise<Node> {
    await this.write((tx) =>
      tx.create('nodes', {
        id,
        spec: { Labels: {}, Role: fields.role ?? 'worker', Availability: 'active' },
        role: 'worker',
        build: { release: '0.1.0', clusterVersion: latestClusterVersion },
        description: { Hostname: id },
        status: { state: 'ready', message: '', addr: '10.0.0.1' },
        ...fields,
      }),
    )
    return this.get('nodes', id)
  }

  async addCluster(fields: Partial<Cluster> = {}): Promise<Cluster> {
    await this.write((tx) =>
      tx.create('clusters', {
        id: 'clusterid',
        spec: defaultSwarmSpec,
        rootCa: { certPem: 'root', keyPem: 'key', lastForcedRotation: 0 },
        joinTokens: { worker: 'w', manager: 'm' },
        defaultAddressPools: ['10.0.0.0/8'],
        subnetSize: 24,
        dataPathPort: 4789,
        blacklistedCertificates: {},
        ...fields,
      }),
    )
    return this.get('clusters', 'clusterid')
  }

  /** Deploys a stack, by default as `shop`. */
  deployStack(stack: StackSpec, more: Partial<Parameters<Control['deployStack']>[0]> = {}) {
    return this.control.deployStack({ name: 'shop', stack, prune: false, dryRun: false, ...more })
  }

  /** Creates a service and returns it as stored. */
  async addService(spec: ServiceSpec, registryAuth?: string): Promise<Service> {
    const { id } = await this.control.createService({
      spec,
      ...(registryAuth !== undefined && { registryAuth }),
    })
    return this.service(id)
  }

  service(id: string): Service {
    return this.get('services', id)
  }

  get<K extends 'services' | 'networks' | 'nodes' | 'clusters' | 'secrets' | 'configs' | 'tasks' | 'volumes'>(
    table: K,
    id: string,
  ) {
    const object = this.store.view[table].get(id)
    assert.ok(object, `${table} ${id}`)
    return object as NonNullable<ReturnType<Store['view'][K]['get']>>
  }

  /** Updates a service's spec. The version defaults to the current one. */
  update(
    service: Service,
    spec: ServiceSpec,
    more: Partial<Parameters<Control['updateService']>[0]> = {},
  ): Promise<unknown> {
    return this.control.updateService({
      id: service.id,
      version: this.service(service.id).version,
      spec,
      registryAuthFrom: 'spec',
      rollback: 'none',
      ...more,
    })
  }
}

export function aSpec(
  more: ServiceSpec = {},
  container: object = {},
  task: object = {},
): WithName<ServiceSpec> {
  return {
    Name: 'web',
    TaskTemplate: { ContainerSpec: { Image: 'busybox', ...container }, ...task },
    ...more,
  }
}

/** Asserts that the call fails with this code and exactly this text. */
export async function assertFails(call: Promise<unknown>, code: ErrorCode, message: string): Promise<void> {
  const error: unknown = await call.then(
    () => undefined,
    (reason: unknown) => reason,
  )
  assert.ok(error instanceof SwarmError, `expected a SwarmError, got ${String(error)}`)
  assert.equal(error.message, message)
  assert.equal(error.code, code)
}

/** Like `assertFails`, but expects gRPC's prefix before the text. */
export function assertRpcFails(call: Promise<unknown>, code: ErrorCode, description: string): Promise<void> {
  return assertFails(call, code, `rpc error: code = ${code} desc = ${description}`)
}
