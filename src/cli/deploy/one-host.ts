import { isDockerSocket } from '../../engine/docker-socket.js'
import type { ServiceSpec } from '../../model/spec/index.js'
import { stackLabel } from '../../model/stack.js'

/**
 * Keeps services on one node if they count on Compose's single host: those in the host's network, those that read the
 * engine's socket, and those that such a reader finds by their labels. A placement in the file wins.
 * @param deployed the specs that the stack has now. Their node stays.
 * @param nodeId the manager that receives the deployment.
 * @returns the specs, and a sentence about each such service.
 */
export function onOneHost(
  services: readonly ServiceSpec[],
  deployed: readonly ServiceSpec[],
  nodeId: string,
): { readonly services: readonly ServiceSpec[]; readonly notes: readonly string[] } {
  const free = services.filter(
    (spec) => spec.Mode?.Replicated !== undefined && constraintsOf(spec).length === 0,
  )
  const hasReader = free.some((spec) => needsHost(spec) && readsSocket(spec))
  const members = free.filter((spec) => needsHost(spec) || (hasReader && isAnnounced(spec)))
  const before = deployed.filter(({ Name }) => members.some((spec) => spec.Name === Name && needsHost(spec)))
  const known = before.flatMap(constraintsOf).find((text) => text.startsWith('node.id=='))
  // They run already, perhaps since `docker stack deploy`, and may have data on their nodes.
  if (known === undefined && before.length > 0) {
    const notes = members.map(
      (spec) => `${spec.Name}: may need a placement constraint, because ${reasonOf(spec)}`,
    )
    return { services, notes }
  }

  const Constraints = [known ?? `node.id==${nodeId}`]
  const pinned = ({ TaskTemplate: task, ...spec }: ServiceSpec): ServiceSpec => ({
    ...spec,
    TaskTemplate: { ...task, Placement: { ...task?.Placement, Constraints } },
  })
  return {
    services: services.map((spec) => (members.includes(spec) ? pinned(spec) : spec)),
    notes: members.map(
      (spec) => `${spec.Name}: stays on the manager that first deployed it, because ${reasonOf(spec)}`,
    ),
  }
}

function reasonOf(spec: ServiceSpec): string {
  if (!needsHost(spec)) return "another service finds it through the engine's socket"
  return readsSocket(spec) ? "it mounts the engine's socket" : "it uses the host's network"
}

function needsHost(spec: ServiceSpec): boolean {
  const { Mode, TaskTemplate: task } = spec
  const inHostNetwork = task?.Networks?.some(({ Target }) => Target === 'host') === true
  return (Mode?.Replicated?.Replicas ?? 1) <= 1 && (inHostNetwork || readsSocket(spec))
}

function readsSocket({ TaskTemplate: task }: ServiceSpec): boolean {
  return task?.ContainerSpec?.Mounts?.some(({ Source = '' }) => isDockerSocket(Source)) === true
}

/** Traefik and others read the labels of containers. nginx-proxy reads a variable. */
function isAnnounced({ TaskTemplate: task }: ServiceSpec): boolean {
  const { Labels = {}, Env = [] } = task?.ContainerSpec ?? {}
  return (
    Object.keys(Labels).some((name) => name !== stackLabel) ||
    Env.some((one) => one.startsWith('VIRTUAL_HOST='))
  )
}

function constraintsOf({ TaskTemplate: task }: ServiceSpec): readonly string[] {
  return task?.Placement?.Constraints ?? []
}
