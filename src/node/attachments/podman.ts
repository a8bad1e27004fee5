import type { CreateBody, PortBinding } from '../../worker/engine/types.js'
import { listPortsOfBindings } from '../../worker/executor/container-config.js'
import type { AssignedTask, NetworkPlan } from '../../worker/executor/interface.js'
import { badRequest } from '../../model/errors.js'
import type { SplitEndpoints } from './create-body.js'
import { requestLabel, type ContainerRequest } from './requests.js'

// Standalone containers in swarm networks on Podman. Podman has no network plugins, so such a container starts in a
// network namespace that Skep has already connected to the network.

/** A swarm network that has been set up on this node for one container, with the addresses reserved for it. */
export interface PreparedNetwork {
  readonly attachment: AssignedTask
  readonly plan: NetworkPlan
}

/**
 * Rewrites a container create request for Podman. Swarm networks are replaced with their names on the engine, or with a
 * network namespace that Skep has set up in advance. The user's original settings are saved in a label.
 * @param prepared one entry for each of `requests`.
 * @throws {SwarmError} InvalidArgument for settings that do not work with such a namespace.
 */
export function buildPodmanBody(
  body: CreateBody,
  { requests, others }: SplitEndpoints,
  prepared: readonly PreparedNetwork[],
): CreateBody {
  const { NetworkMode = '', Dns, PortBindings } = body.HostConfig ?? {}
  const namespace = prepared.find(({ plan }) => plan.NetworkingConfig === undefined)
  const request: ContainerRequest = {
    endpoints: Object.fromEntries(requests.map(({ network, settings }) => [network, settings])),
    ...(namespace !== undefined && { namespaceId: namespace.attachment.id }),
    host: { NetworkMode, Dns: Dns ?? [], PortBindings: PortBindings ?? {} },
  }
  if (namespace !== undefined) checkNamespace(request)
  // The main network is the one that `NetworkMode` names.
  const main = namespace ?? prepared[requests.findIndex(({ mode }) => mode !== undefined)]
  const swarmEndpoints = prepared.flatMap(({ plan }) =>
    Object.entries(plan.NetworkingConfig?.EndpointsConfig ?? {}),
  )
  return {
    ...body,
    Labels: { ...body.Labels, [requestLabel]: JSON.stringify(request) },
    HostConfig: {
      ...body.HostConfig,
      NetworkMode: main?.plan.NetworkMode ?? NetworkMode,
      ...(namespace !== undefined && { PortBindings: {}, Dns: namespace.plan.Dns ?? [] }),
    },
    NetworkingConfig: { EndpointsConfig: { ...Object.fromEntries(swarmEndpoints), ...others } },
  }
}

/**
 * Returns a pseudo-task that the executor uses to set up a standalone container's network namespace. Its ID is stable,
 * so that the namespace has the same name each time the container starts.
 */
export function namespaceTask(
  attachment: AssignedTask,
  { namespaceId, host }: ContainerRequest,
): AssignedTask {
  return {
    ...attachment,
    id: namespaceId ?? attachment.id,
    endpoint: { spec: {}, ports: listPortsOfBindings(host.PortBindings), virtualIPs: [] },
  }
}

/** Whether a `--publish` binding is simple enough for a swarm port: no specific host address and no port range. */
const isPlain = ({ HostIp = '', HostPort = '' }: PortBinding): boolean =>
  ['', '0.0.0.0', '::'].includes(HostIp) && /^\d*$/.test(HostPort)

function checkNamespace({ endpoints, host }: ContainerRequest): void {
  const limit = 'with Podman, a container in a network of the swarm'
  if (Object.keys(endpoints).length > 1) throw badRequest(`${limit} cannot join a second network`)
  const bindings = Object.values(host.PortBindings).flatMap((list) => list ?? [])
  if (!bindings.every(isPlain))
    throw badRequest(`${limit} can only publish single ports on all addresses: use --publish PORT:PORT`)
}
