import { isIpv6 } from '../../worker/dataplane/addresses.js'
import type { AssignedTask } from '../../model/tasks/assigned-task.js'
import { chosenOptions } from '../../worker/executor/task-networks.js'
import {
  parseContainerRequest,
  getEndpointRequest,
  requestLabel,
  type ContainerRequest,
  type EndpointRequest,
} from '../../node/attachments/requests.js'
import type { RouteContext } from '../context.js'
import type { LocalNetwork } from '../find-network.js'
import { listLocalNetworks } from '../local-networks.js'
import type { ContainerRewriter, ShownEndpoint, InspectedContainer, ListedContainer } from './rewriter.js'

type Labels = ListedContainer['Labels']

/** A container's endpoint, with the name of its network. */
type NamedEndpoint = readonly [network: string, endpoint: ShownEndpoint]

/** The swarm networks on this node, as far as one container's response needs them. */
interface NodeNetworks {
  /** The engine's local networks that implement swarm networks on this node. Each has its own ID in the engine. */
  readonly backing: readonly LocalNetwork[]
  /** Returns the networks and addresses that a standalone container holds. */
  readonly getHeld: (containerId: string) => AssignedTask['networks']
}

/**
 * Rewrites a container's networks in API responses to show the swarm's network names and IDs, and the settings that the
 * user chose. This matters because Compose compares the IDs, and updaters such as Watchtower copy the settings when
 * they recreate a container.
 */
export function createNetworkRewriter({ env, backend: { engine, swarm } }: RouteContext): ContainerRewriter {
  async function readNodeNetworks(): Promise<NodeNetworks> {
    const networks = await listLocalNetworks(env, engine)
    return {
      backing: networks.filter(({ network, engineId }) => network.Id !== engineId),
      getHeld: (containerId) => swarm.attachments?.getNetworks(containerId) ?? [],
    }
  }

  return {
    isActive: () => swarm.attachments !== undefined,
    async inspect(container) {
      return rewriteInspected(container, await readNodeNetworks())
    },
    async list(containers) {
      const networks = await readNodeNetworks()
      return containers.map((container) => rewriteListed(container, networks))
    },
  }
}

function rewriteInspected(container: InspectedContainer, networks: NodeNetworks): InspectedContainer {
  const { Config, HostConfig } = container
  const request = parseContainerRequest(Config?.Labels)
  const shown = rewriteEndpoints(container, request, networks)
  if (request === undefined) return shown
  // On Podman, a label keeps the user's settings. Show those settings, and hide the label.
  return {
    ...shown,
    Config: { ...Config, Labels: omitRequestLabel(Config?.Labels) },
    HostConfig: { ...HostConfig, ...request.host },
  }
}

function rewriteListed(container: ListedContainer, networks: NodeNetworks): ListedContainer {
  const request = parseContainerRequest(container.Labels)
  const shown = rewriteEndpoints(container, request, networks)
  if (request === undefined) return shown
  return {
    ...shown,
    Labels: omitRequestLabel(container.Labels),
    HostConfig: { ...container.HostConfig, NetworkMode: request.host.NetworkMode },
  }
}

/** Rewrites `NetworkSettings.Networks` and `NetworkMode`. Returns the same container if no endpoint changes. */
function rewriteEndpoints<C extends ListedContainer | InspectedContainer>(
  container: C,
  request: ContainerRequest | undefined,
  { backing, getHeld }: NodeNetworks,
): C {
  const reported = Object.entries(container.NetworkSettings?.Networks ?? {})
  let shown: readonly NamedEndpoint[]
  if (request?.namespaceId === undefined) {
    shown = reported.map((endpoint) => translateEndpoint(endpoint, backing))
  } else {
    shown = buildNamespaceEndpoints(request, getHeld(container.Id))
  }
  const isUnchanged = shown.every(([, endpoint], index) => endpoint === reported[index]?.[1])
  if (isUnchanged) return container

  const NetworkSettings = { ...container.NetworkSettings, Networks: Object.fromEntries(shown) }
  const NetworkMode = findRequestedMode(reported)
  if (NetworkMode === undefined) return { ...container, NetworkSettings }
  return { ...container, HostConfig: { ...container.HostConfig, NetworkMode }, NetworkSettings }
}

/** Returns the `NetworkMode` as the user wrote it, if it names a swarm network. */
function findRequestedMode(endpoints: readonly NamedEndpoint[]): string | undefined {
  for (const [, endpoint] of endpoints) {
    const mode = getEndpointRequest(endpoint)?.mode
    if (mode !== undefined) return mode
  }
  return undefined
}

/** Returns an endpoint of the engine as users should see it. */
function translateEndpoint([name, endpoint]: NamedEndpoint, backing: readonly LocalNetwork[]): NamedEndpoint {
  // A standalone container's endpoint keeps the user's original settings in a driver option.
  const request = getEndpointRequest(endpoint)
  if (request !== undefined) return [request.network, restoreSettings(endpoint, request)]

  const swarmNetwork = backing.find(({ engineId }) => engineId === endpoint.NetworkID)?.network
  // The endpoint is on one of the engine's own networks.
  if (swarmNetwork === undefined) return [name, endpoint]

  // A task's endpoint only needs the swarm's name and ID for the network.
  const shown = { ...endpoint, NetworkID: swarmNetwork.Id, DriverOpts: chosenOptions(endpoint) }
  return [swarmNetwork.Name, shown]
}

/** Replaces the settings that Skep gave to the engine with those that the user asked for. */
function restoreSettings(endpoint: ShownEndpoint, { networkId, settings }: EndpointRequest): ShownEndpoint {
  const { IPAMConfig = null, Aliases = null } = settings
  const userAliases = Aliases ?? []
  // Before API 1.45, engines add the container's short ID to the aliases.
  const aliases = [...new Set([...userAliases, ...(endpoint.Aliases ?? [])])]
  const shown = {
    ...endpoint,
    NetworkID: networkId,
    IPAMConfig,
    Aliases: aliases.length === 0 ? Aliases : aliases,
    DriverOpts: chosenOptions(endpoint),
  }
  const [containerName, ...otherNames] = endpoint.DNSNames ?? []
  if (containerName === undefined) return shown
  // Docker lists the aliases right after the container's name.
  return { ...shown, DNSNames: [...new Set([containerName, ...userAliases, ...otherNames])] }
}

/**
 * Builds the network endpoints to show for a container that runs in a network namespace prepared by Skep. Podman
 * reports none for such a container.
 */
function buildNamespaceEndpoints(
  { endpoints }: ContainerRequest,
  held: AssignedTask['networks'],
): readonly NamedEndpoint[] {
  return Object.entries(endpoints).map(([name, settings]) => {
    // A stopped container holds no addresses.
    const attachment = held.find(({ network }) => network.spec.Name === name)
    const addresses = attachment?.addresses ?? []
    const ipv4 = splitCidr(addresses.find((cidr) => !isIpv6(cidr)))
    const ipv6 = splitCidr(addresses.find(isIpv6))
    const endpoint = {
      ...settings,
      NetworkID: attachment?.network.id ?? '',
      IPAddress: ipv4.address,
      IPPrefixLen: ipv4.prefixLength,
      GlobalIPv6Address: ipv6.address,
      GlobalIPv6PrefixLen: ipv6.prefixLength,
    }
    return [name, endpoint]
  })
}

/** Splits `10.0.1.5/24`. A missing address becomes an empty one, with the prefix length 0. */
function splitCidr(cidr = ''): { readonly address: string; readonly prefixLength: number } {
  const [address = '', prefixLength = '0'] = cidr.split('/')
  return { address, prefixLength: Number(prefixLength) }
}

function omitRequestLabel(labels: Labels): NonNullable<Labels> {
  const { [requestLabel]: _request, ...others } = labels ?? {}
  return others
}
