import { isIpv6 } from '../../worker/dataplane/addresses.js'
import type { AssignedTask } from '../../model/tasks/assigned-task.js'
import { chosenOptions } from '../../worker/executor/task-networks.js'
import {
  parseContainerRequest,
  getEndpointRequest,
  requestLabel,
  type ContainerRequest,
} from '../../node/attachments/requests.js'
import type { RouteContext } from '../context.js'
import type { LocalNetwork } from '../find-network.js'
import { localNetworks } from '../local-networks.js'
import type { ContainerRewriter, ShownEndpoint, InspectedContainer, ListedContainer } from './rewriter.js'

type Labels = ListedContainer['Labels']

/**
 * Rewrites a container's networks in API responses to show the swarm's network names and IDs, and the settings that the
 * user chose. This matters because Compose compares the IDs, and updaters such as Watchtower copy the settings when
 * they recreate a container.
 */
export function networkRewriter({ env, backend: { engine, swarm } }: RouteContext): ContainerRewriter {
  const backingNetworks = async () =>
    (await localNetworks(env, engine)).filter(({ network, engineId }) => network.Id !== engineId)

  const withNetworks = <C extends ListedContainer | InspectedContainer>(
    container: C,
    request: ContainerRequest | undefined,
    known: readonly LocalNetwork[],
  ): C => {
    const own = Object.entries(container.NetworkSettings?.Networks ?? {})
    const shown =
      request?.namespaceId === undefined
        ? own.map(([name, endpoint]) => shownEndpoint(name, endpoint, known))
        : namespaceEndpoints(request, swarm.attachments?.getNetworks(container.Id) ?? [])
    if (shown.every(([, endpoint], index) => endpoint === own[index]?.[1])) return container
    const NetworkMode = own
      .map(([, endpoint]) => getEndpointRequest(endpoint)?.mode)
      .find((mode) => mode !== undefined)
    return {
      ...container,
      ...(NetworkMode !== undefined && { HostConfig: { ...container.HostConfig, NetworkMode } }),
      NetworkSettings: { ...container.NetworkSettings, Networks: Object.fromEntries(shown) },
    }
  }

  return {
    isActive: () => swarm.attachments !== undefined,
    async inspect(container) {
      const { Config, HostConfig } = container
      const request = parseContainerRequest(Config?.Labels)
      const shown = withNetworks(container, request, await backingNetworks())
      if (request === undefined) return shown
      return {
        ...shown,
        Config: { ...Config, Labels: withoutRequest(Config?.Labels) },
        HostConfig: { ...HostConfig, ...request.host },
      }
    },
    async list(containers) {
      const known = await backingNetworks()
      return containers.map((container) => {
        const request = parseContainerRequest(container.Labels)
        const shown = withNetworks(container, request, known)
        if (request === undefined) return shown
        const HostConfig = { ...container.HostConfig, NetworkMode: request.host.NetworkMode }
        return { ...shown, Labels: withoutRequest(container.Labels), HostConfig }
      })
    },
  }
}

function shownEndpoint(
  name: string,
  endpoint: ShownEndpoint,
  backingNetworks: readonly LocalNetwork[],
): readonly [string, ShownEndpoint] {
  const swarmNetwork = backingNetworks.find(({ engineId }) => engineId === endpoint.NetworkID)?.network
  const request = getEndpointRequest(endpoint)
  if (request === undefined) {
    if (swarmNetwork === undefined) return [name, endpoint]
    return [
      swarmNetwork.Name,
      { ...endpoint, NetworkID: swarmNetwork.Id, DriverOpts: chosenOptions(endpoint) },
    ]
  }
  const { IPAMConfig = null, Aliases = null } = request.settings
  const [ownName, ...otherNames] = endpoint.DNSNames ?? []
  // Before API 1.45, engines add the container's short ID to the aliases.
  const aliases = [...new Set([...(Aliases ?? []), ...(endpoint.Aliases ?? [])])]
  const shown = {
    ...endpoint,
    NetworkID: request.networkId,
    IPAMConfig,
    Aliases: aliases.length === 0 ? Aliases : aliases,
    DriverOpts: chosenOptions(endpoint),
    ...(ownName !== undefined && { DNSNames: [...new Set([ownName, ...(Aliases ?? []), ...otherNames])] }),
  }
  return [request.network, shown]
}

/**
 * Builds the network endpoints to show for a container that runs in a network namespace prepared by Skep. Podman
 * reports none for such a container.
 */
function namespaceEndpoints(
  { endpoints }: ContainerRequest,
  held: AssignedTask['networks'],
): readonly (readonly [string, ShownEndpoint])[] {
  return Object.entries(endpoints).map(([name, settings]) => {
    const { network, addresses = [] } = held.find((attachment) => attachment.network.spec.Name === name) ?? {}
    const [IPAddress = '', prefix = 0] = addresses.find((cidr) => !isIpv6(cidr))?.split('/') ?? []
    const [GlobalIPv6Address = '', prefix6 = 0] = addresses.find(isIpv6)?.split('/') ?? []
    const endpoint = {
      ...settings,
      NetworkID: network?.id ?? '',
      IPAddress,
      IPPrefixLen: Number(prefix),
      GlobalIPv6Address,
      GlobalIPv6PrefixLen: Number(prefix6),
    }
    return [name, endpoint]
  })
}

function withoutRequest(labels: Labels): NonNullable<Labels> {
  const { [requestLabel]: _request, ...others } = labels ?? {}
  return others
}
