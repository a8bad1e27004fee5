import type { StackSpec } from '../../../src/manager/control/interface.js'
import { second } from '../../../src/model/text/duration.js'
import type { ServiceSpec } from '../../../src/model/spec/index.js'
import { stackLabel } from '../../../src/model/stacks/stack.js'

export const orders = ['stop-first', 'start-first'] as const
export type Order = (typeof orders)[number]

export const publishedPort = 8003
export const volume = 'shop_data'

/** How one service differs from the first release, apart from its image and its secret. */
export interface Change {
  /** The `skep.sim.*` labels of its containers. */
  readonly behaviour?: Readonly<Record<string, string>>
  readonly constraint?: string
  /** The port on which it listens. */
  readonly port?: number
  /** Between the updates of two slots. */
  readonly delaySeconds?: number
  readonly onFailure?: 'rollback'
}

/** One state of the Compose file. A service that it leaves out is as in version 1. */
export interface Release {
  readonly version: number
  readonly migrate?: Change
  readonly web?: Change
  readonly store?: Change
  /** Adds a service that fits no node, so that the deployment stays open. */
  readonly staysOpen?: true
}

export const working = (version: number): Release => ({ version, migrate: {}, web: {}, store: {} })

/** Returns a stack with a migration, and two services that wait for it: `web` has a published port, `store` has data. */
export function stackOf(release: Release, Order: Order, Replicas: number): StackSpec {
  const Labels = { [stackLabel]: 'shop' }
  const versionOf = (role: Exclude<keyof Release, 'version' | 'staysOpen'>) =>
    release[role] ? release.version : 1
  const specOf = (role: Parameters<typeof versionOf>[0], container: object) => {
    const { behaviour, constraint, port = 80 } = release[role] ?? {}
    return {
      Name: `shop_${role}`,
      Labels: { ...Labels, ...(constraint && { 'skep.update.deadline': '10s' }) },
      TaskTemplate: {
        ContainerSpec: {
          Image: `${role}:${versionOf(role)}`,
          Labels: { ...behaviour, port: String(port) },
          ...container,
        },
        Placement: { Constraints: [constraint ?? (role === 'store' ? 'node.hostname!=host1' : [])].flat() },
        RestartPolicy: { Condition: role === 'migrate' ? 'none' : 'any', Delay: 2 * second },
      },
    } satisfies ServiceSpec
  }
  const { port = 80, onFailure = 'pause', delaySeconds = 3 } = release.web ?? {}
  const UpdateConfig = { Parallelism: 1, Order, FailureAction: onFailure, Monitor: 5 * second }
  const migrate = { ...specOf('migrate', { Command: ['sleep', '3'] }), Mode: { ReplicatedJob: {} } }
  const web = {
    ...specOf('web', {
      Secrets: [{ SecretName: 'shop_key', File: { Name: 'key', UID: '0', GID: '0', Mode: 0o444 } }],
    }),
    Mode: { Replicated: { Replicas } },
    UpdateConfig: { ...UpdateConfig, Delay: delaySeconds * second },
    EndpointSpec: { Ports: [{ PublishedPort: publishedPort, TargetPort: port }] },
  }
  const withData = specOf('store', { Mounts: [{ Type: 'volume', Source: volume, Target: '/data' }] })
  const store = {
    ...withData,
    Labels: {
      ...withData.Labels,
      'skep.backup': '@daily',
      'skep.backup.mode': 'stop',
      'skep.failover': '1m',
    },
    Mode: { Replicated: { Replicas: 1 } },
    UpdateConfig,
  }
  const extra = {
    Name: 'shop_extra',
    Labels,
    TaskTemplate: {
      ContainerSpec: { Image: 'extra:1' },
      Placement: { Constraints: ['node.labels.gpu==true'] },
    },
  }
  return {
    networks: [],
    configs: [],
    secrets: [{ Name: 'shop_key', Labels, Data: btoa(`key ${versionOf('web')}`) }],
    services: [migrate, web, store, ...(release.staysOpen ? [extra] : [])],
    dependencies: [web, store].map(({ Name }) => ({
      serviceName: Name,
      dependsOn: migrate.Name,
      condition: 'completed',
      required: true,
      restart: false,
    })),
  }
}
