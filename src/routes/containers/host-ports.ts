import type { PortMapping } from '../../worker/dataplane/local-endpoint.js'
import type { RouteContext } from '../context.js'
import type { ContainerRewriter, InspectedContainer, ListedContainer, NetworkSettings } from './rewriter.js'

type HostPorts = ReadonlyMap<string, readonly PortMapping[]>

/**
 * Adds the ports that Skep publishes to container list and inspect responses. The engine omits them, because it shows
 * no ports for networks whose driver is a plugin, as Skep's is.
 */
export function createHostPortRewriter({ backend: { network } }: RouteContext): ContainerRewriter {
  return {
    isActive: () => network.hostPorts().size > 0,
    inspect: (container) => addBindings(container, listPorts(container.NetworkSettings, network.hostPorts())),
    list(containers) {
      const ports = network.hostPorts()
      return containers.map((container) => addListedPorts(container, ports))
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

function addListedPorts(container: ListedContainer, ports: HostPorts): ListedContainer {
  const mappings = listPorts(container.NetworkSettings, ports)
  if (mappings.length === 0) return container
  const isPublished = ({ PrivatePort, Type }: { readonly PrivatePort: number; readonly Type: string }) =>
    mappings.some(({ containerPort, protocol }) => containerPort === PrivatePort && protocol === Type)
  // The engine lists a port that Skep publishes as only exposed. Replace that entry.
  const shown = (container.Ports ?? []).filter((port) => port.PublicPort !== undefined || !isPublished(port))
  for (const mapping of mappings) {
    for (const IP of listAddresses(mapping)) {
      const entry = {
        IP,
        PrivatePort: mapping.containerPort,
        PublicPort: mapping.hostPort,
        Type: mapping.protocol,
      }
      shown.push(entry)
    }
  }
  return { ...container, Ports: shown }
}

/** Adds ports to `NetworkSettings.Ports`. */
export function addBindings(
  container: InspectedContainer,
  mappings: readonly PortMapping[],
): InspectedContainer {
  if (mappings.length === 0) return container
  const bindings = new Map<string, object[]>()
  for (const mapping of mappings) {
    const key = `${mapping.containerPort}/${mapping.protocol}`
    const hosts = bindings.get(key) ?? []
    for (const HostIp of listAddresses(mapping)) hosts.push({ HostIp, HostPort: String(mapping.hostPort) })
    bindings.set(key, hosts)
  }
  const { NetworkSettings: settings } = container
  const Ports = { ...settings?.Ports, ...Object.fromEntries(bindings) }
  return { ...container, NetworkSettings: { ...settings, Ports } }
}
