// The engine's socket lists only the containers of one node. So a proxy that reads it must share a node with the
// services that it discovers, also with those of other stacks. `one-host.ts` does the same within one stack.
import { constraintsOf } from '../compose/files/binds.js'
import type { DeployedService } from '../compose/files/facts.js'
import { declaredDataMounts } from '../../model/local-volumes.js'
import { withPin } from '../../model/pins.js'
import type { ServiceSpec } from '../../model/spec/index.js'
import { stackLabel } from '../../model/stack.js'
import type { DaemonClient } from '../../client/daemon-client.js'
import { hasDataIn, isDiscoverable, readsSocket, type Placed } from './one-host.js'

/** The swarm around a stack. */
export interface Surroundings {
  /** All services that are not part of the stack. They refer to networks by name. */
  readonly services: readonly ServiceSpec[]
  /** Host names by node ID. */
  readonly hostnames: ReadonlyMap<string, string>
}

/** Reads the swarm around a stack. Returns nothing if the stack has neither a proxy nor a service for one. */
export async function readSurroundings(
  api: Pick<DaemonClient, 'json'>,
  stack: string,
  own: readonly ServiceSpec[],
): Promise<Surroundings> {
  if (!own.some((spec) => isProxy(spec) || isDiscoverable(spec)))
    return { services: [], hostnames: new Map() }
  const list = async <T>(path: string) => (await api.json('GET', path)) as readonly T[]
  const [services, networks, nodes] = await Promise.all([
    list<{ Spec: ServiceSpec }>('/services'),
    list<{ Id: string; Name: string }>('/networks'),
    list<{ ID: string; Description?: { Hostname?: string } }>('/nodes'),
  ])
  const names = new Map(networks.map(({ Id, Name }) => [Id, Name]))
  return {
    services: services.flatMap(({ Spec: spec }) => {
      const Networks = networksOf(spec).map((id) => ({ Target: names.get(id) ?? id }))
      return stackOf(spec) === stack ? [] : { ...spec, TaskTemplate: { ...spec.TaskTemplate, Networks } }
    }),
    hostnames: new Map(nodes.map(({ ID, Description }) => [ID, Description?.Hostname ?? ID])),
  }
}

/**
 * Pins services to the node of another stack's proxy that discovers them. Never changes another stack.
 * @param deployed the stack's current services.
 * @param managerId the manager that receives the deployment.
 * @returns the specs, and a note about each pinned service, and a warning about each one that a proxy may not find.
 */
export function besideProxies(
  services: readonly ServiceSpec[],
  deployed: readonly DeployedService[],
  managerId: string,
  { services: others, hostnames }: Surroundings,
): Placed {
  const canPin = (spec: ServiceSpec, home: string) => {
    const elsewhere = deployed.filter(({ nodeId }) => nodeId !== undefined && nodeId !== home)
    const hasRunThere = deployed.some((one) => one.spec.Name === spec.Name && one.nodeId === home)
    // The files of a bind mount may be on this manager, even if no task has used them yet.
    const hasFiles = declaredDataMounts(spec.TaskTemplate).some(({ type }) => type === 'bind')
    if (hasFiles && home !== managerId && !hasRunThere) return false
    return constraintsOf(spec).length === 0 && !hasDataIn(spec, elsewhere, services)
  }
  const notes: string[] = []
  const pinned = services.map((spec) => {
    const [proxy] = proxiesOf(spec, others)
    const home = proxy && homeOf(proxy, hostnames)
    if (home === undefined || !canPin(spec, home)) return spec
    notes.push(
      `${spec.Name}: stays on ${hostnames.get(home)}, because ${proxy?.Name} finds it through the engine's socket there`,
    )
    return withPin(spec, 'proxy', [`node.id==${home}`])
  })

  const warnings: string[] = []
  const warnIfApart = (proxy: ServiceSpec, spec: ServiceSpec) => {
    const home = homeOf(proxy, hostnames)
    if (home !== undefined && home === homeOf(spec, hostnames)) return
    const wayOut = wayOutOf(spec, home && hostnames.get(home), others.includes(spec))
    warnings.push(
      `${proxy.Name} may not find ${spec.Name}, because its socket lists only one node. ${wayOut}`,
    )
  }
  for (const spec of pinned) for (const proxy of proxiesOf(spec, others)) warnIfApart(proxy, spec)
  for (const spec of others) for (const proxy of proxiesOf(spec, pinned)) warnIfApart(proxy, spec)
  return { services: pinned, notes, warnings }
}

/** Tells the user how to bring a service to the node of its proxy. `hostname` is undefined if the proxy may move. */
function wayOutOf(spec: ServiceSpec, hostname: string | undefined, isOfOtherStack: boolean): string {
  if (hostname === undefined) return 'Give both the same constraint node.hostname==NAME'
  const stack = stackOf(spec)
  const mayBePinned = isOfOtherStack && stack !== undefined && constraintsOf(spec).length === 0
  const placing = mayBePinned
    ? `Deploy stack ${stack} again with skep deploy`
    : `Give ${spec.Name} the constraint node.hostname==${hostname}`
  if (declaredDataMounts(spec.TaskTemplate).length === 0) return placing
  return `${placing}. If its data is on another node, first move it to ${hostname}: see 'skep volume move --help'`
}

/**
 * Returns the proxies among `candidates` that discover a service. Many programs read the socket, so the proxy's stack
 * must share a network with the service, or run a program that a label names, as `traefik.enable` does. The whole
 * stack counts, because a socket proxy may read the socket for the real one.
 */
function proxiesOf(spec: ServiceSpec, candidates: readonly ServiceSpec[]): readonly ServiceSpec[] {
  if (spec.Mode?.Replicated === undefined || !isDiscoverable(spec)) return []
  const labels = Object.keys(spec.TaskTemplate?.ContainerSpec?.Labels ?? {})
  const words = labels.filter((name) => name !== stackLabel).flatMap((name) => name.split(/[._]/))
  const isRelated = (other: ServiceSpec) =>
    words.includes(programOf(other)) || networksOf(other).some((name) => networksOf(spec).includes(name))
  const inStackOf = (proxy: ServiceSpec) =>
    stackOf(proxy) === undefined ? [proxy] : candidates.filter((other) => stackOf(other) === stackOf(proxy))
  return candidates.filter((proxy) => isProxy(proxy) && inStackOf(proxy).some(isRelated))
}

function isProxy(spec: ServiceSpec): boolean {
  const replicated = spec.Mode?.Replicated
  return replicated !== undefined && (replicated.Replicas ?? 1) === 1 && readsSocket(spec)
}

/** Returns the ID of the only node that a service's constraints allow, if they name one. */
function homeOf(spec: ServiceSpec, hostnames: Surroundings['hostnames']): string | undefined {
  const constraints = constraintsOf(spec).map((text) => text.replaceAll(' ', ''))
  return [...hostnames].find(
    ([id, hostname]) =>
      constraints.includes(`node.id==${id}`) || constraints.includes(`node.hostname==${hostname}`),
  )?.[0]
}

/** Returns the first word of the image's name, such as `caddy` for `lucaslorentz/caddy-docker-proxy:2`. */
function programOf({ TaskTemplate: task }: ServiceSpec): string {
  return /^(?:.*\/)?([a-z\d]*)/.exec(task?.ContainerSpec?.Image ?? '')?.[1] ?? ''
}

function networksOf({ TaskTemplate: task }: ServiceSpec): readonly string[] {
  return (task?.Networks ?? []).flatMap(({ Target }) => Target ?? [])
}

function stackOf({ Labels }: ServiceSpec): string | undefined {
  return Labels?.[stackLabel]
}
