import type { PortMapping } from '../../worker/dataplane/local-endpoint.js'
import type { RouteContext } from '../context.js'
import type { ContainerRewriter, InspectedContainer, ListedContainer, NetworkSettings } from './rewriter.js'

type HostPorts = ReadonlyMap<string, readonly PortMapping[]>

/**
 * Adds the ports that Skep publishes to container list and inspect responses. The engine omits them, because it shows
 * no ports for networks whose driver is a plugin, as Skep's is.
 */
export function hostPortRewriter({ backend: { network } }: RouteContext): ContainerRewriter {
  return {
    isActive: () => network.hostPorts().size > 0,
    inspect: (container) =>
      withBindings(container, listPorts(container.NetworkSettings, network.hostPorts())),
    list(containers) {
      const ports = network.hostPorts()
      return containers.map((container) => withListedPorts(container, ports))
    },
  }
}

function listPorts(settings: NetworkSettings | null | undefined, ports: HostPorts): readonly PortMapping[] {
  const addresses = Object.values(settings?.Networks ?? {}).map(({ IPAddress = '' }) => IPAddress)
  // Each network of a container lists the same ports.
  return [...new Set(addresses.flatMap((address) => ports.get(address) ?? []))]
}

/** Returns a port's host addresses. Like Docker, defaults to all IPv4 and IPv6 addresses. */
const listAddresses = ({ hostAddr }: PortMapping): readonly string[] =>
  hostAddr === undefined ? ['0.0.0.0', '::'] : [hostAddr]

function withListedPorts(container: ListedContainer, ports: HostPorts): ListedContainer {
  const own = listPorts(container.NetworkSettings, ports)
  if (own.length === 0) return container
  const isPublished = ({ PrivatePort, Type }: { readonly PrivatePort: number; readonly Type: string }) =>
    own.some(({ containerPort, protocol }) => containerPort === PrivatePort && protocol === Type)
  const others = (container.Ports ?? []).filter((port) => port.PublicPort !== undefined || !isPublished(port))
  const added = own.flatMap((port) =>
    listAddresses(port).map((IP) => ({
      IP,
      PrivatePort: port.containerPort,
      PublicPort: port.hostPort,
      Type: port.protocol,
    })),
  )
  return { ...container, Ports: [...others, ...added] }
}

/** Adds ports to `NetworkSettings.Ports`. */
export function withBindings(container: InspectedContainer, own: readonly PortMapping[]): InspectedContainer {
  const { NetworkSettings: settings } = container
  if (own.length === 0) return container
  const bindings = new Map<string, object[]>()
  for (const port of own) {
    const key = `${port.containerPort}/${port.protocol}`
    const hosts = listAddresses(port).map((HostIp) => ({ HostIp, HostPort: String(port.hostPort) }))
    bindings.set(key, [...(bindings.get(key) ?? []), ...hosts])
  }
  const all = { ...settings?.Ports, ...Object.fromEntries(bindings) }
  return { ...container, NetworkSettings: { ...settings, Ports: all } }
}
