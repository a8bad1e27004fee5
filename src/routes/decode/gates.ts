import { isOlderThan } from '../../model/api-version.js'
import type { NetworkSpec, ServiceSpec, SwarmInitRequest } from '../../model/spec/index.js'

/** Fields that an API version introduced. They are ignored in requests that use an older version. */
interface Gate {
  /** The first API version that accepts the fields. */
  readonly since: string
  /** Dot-separated field paths. `[]` stands for every item of a list. */
  readonly fields: readonly string[]
}

const container = 'TaskTemplate.ContainerSpec'

/** Source: moby daemon/server/router/swarm/helpers.go, adjustForAPIVersion. */
const serviceGates: readonly Gate[] = [
  { since: '1.52', fields: ['TaskTemplate.Resources.SwapBytes', 'TaskTemplate.Resources.MemorySwappiness'] },
  { since: '1.46', fields: [`${container}.OomScoreAdj`, `${container}.Mounts[].TmpfsOptions.Options`] },
  {
    since: '1.44',
    fields: [
      `${container}.Privileges.Seccomp`,
      `${container}.Privileges.AppArmor`,
      `${container}.Privileges.NoNewPrivileges`,
      `${container}.Healthcheck.StartInterval`,
    ],
  },
  {
    since: '1.41',
    fields: [
      `${container}.CapabilityAdd`,
      `${container}.CapabilityDrop`,
      `${container}.Ulimits`,
      'TaskTemplate.Resources.Limits.Pids',
      'Mode.ReplicatedJob',
      'Mode.GlobalJob',
    ],
  },
  {
    since: '1.40',
    fields: [
      `${container}.Sysctls`,
      `${container}.Privileges.CredentialSpec.Config`,
      `${container}.Configs[].Runtime`,
      'TaskTemplate.Placement.MaxReplicas',
    ],
  },
]

/** From this API version on, a service's networks are read only from its task template. */
const taskNetworksOnlySince = '1.44'

/** Removes the fields of a service spec that the given API version does not support. */
export function gateServiceSpec(spec: ServiceSpec, version: string): ServiceSpec {
  const gated = applyGates(spec, version, serviceGates)
  return isOlderThan(version, taskNetworksOnlySince) ? gated : omitField(gated, ['Networks'])
}

/** Removes the fields of a `POST /swarm/init` body that the given API version does not support. */
export function gateSwarmInit(request: SwarmInitRequest, version: string): SwarmInitRequest {
  return applyGates(request, version, [
    { since: '1.40', fields: ['DataPathPort'] },
    { since: '1.39', fields: ['DefaultAddrPool', 'SubnetSize'] },
  ])
}

/** Removes the fields of a `POST /networks/create` body that the given API version does not support. */
export function gateNetworkSpec(spec: NetworkSpec, version: string): NetworkSpec {
  return applyGates(spec, version, [{ since: '1.48', fields: ['EnableIPv4'] }])
}

function applyGates<T extends object>(value: T, version: string, gates: readonly Gate[]): T {
  let result = value
  for (const { since, fields } of gates) {
    if (!isOlderThan(version, since)) continue
    for (const field of fields) result = omitField(result, field.split('.'))
  }
  return result
}

/** Returns a copy of `value` without the field at the given path, or `value` itself if the field is absent. */
function omitField<T extends object>(value: T, [step = '', ...rest]: readonly string[]): T {
  const isList = step.endsWith('[]')
  const name = isList ? step.slice(0, -2) : step
  const field = (value as Readonly<Record<string, unknown>>)[name]
  if (field === undefined) return value
  if (rest.length === 0) {
    const { [name]: _dropped, ...left } = value as Record<string, unknown>
    return left as T
  }
  const inner = isList
    ? (field as readonly object[]).map((item) => omitField(item, rest))
    : omitField(field as object, rest)
  return { ...value, [name]: inner }
}
