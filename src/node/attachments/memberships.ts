import { withoutPrefix } from '../../model/ip.js'
import { namespacePath } from '../../worker/dataplane/attach/index.js'
import type { ContainerInspect, ContainerSummary, NetworkSummary } from '../../worker/engine/responses.js'
import { swarmNetworkNameLabel } from '../../worker/engine/swarm-networks.js'
import type { EndpointSettings } from '../../worker/engine/types.js'
import { taskIdLabel } from '../../worker/executor/container-config.js'
import type { AssignedTask } from '../../model/assigned-task.js'
import {
  chosenSettings,
  containerRequestOf,
  endpointRequestOf,
  requestLabel,
  type ContainerRequest,
  type EndpointRequest,
} from './requests.js'

const shortIdLength = 12
/** Network modes that do not refer to a user-defined network. */
const builtInModes = /^(|default|bridge|host|none|private|pasta|slirp4netns|.*:.*)$/

/** A swarm network that a container is configured to join. */
export interface NetworkMembership extends Omit<EndpointRequest, 'networkId'> {
  /** Absent until a manager has confirmed that this is a swarm network. */
  readonly networkId?: string
  /**
   * The container's endpoint in the engine. Absent if it has none yet, or if it runs in a network namespace that Skep
   * sets up for it (Podman).
   */
  readonly endpoint?: { readonly name: string; readonly addresses: readonly string[] }
}

/**
 * Resolves a network name or ID to the name of a swarm network. Returns `ref` unchanged if the engine does not know it,
 * and undefined if it is one of the engine's own networks.
 */
export function swarmNetworkOf(ref: string, networks: readonly NetworkSummary[]): string | undefined {
  if (builtInModes.test(ref)) return undefined
  const found =
    networks.find(({ Name }) => Name === ref) ??
    // Match only long ID prefixes, because a short name such as `db` could also be the start of an ID.
    networks.find(({ Id }) => ref.length >= shortIdLength && Id.startsWith(ref))
  return found === undefined ? ref : found.Labels?.[swarmNetworkNameLabel]
}

/** Whether a listed container may be in a swarm network, and therefore needs to be inspected. */
export function mayBeMember(
  { Labels, NetworkSettings }: ContainerSummary,
  networks: readonly NetworkSummary[],
): boolean {
  if (Labels?.[taskIdLabel] !== undefined) return false
  const names = Object.keys(NetworkSettings?.Networks ?? {})
  return (
    Labels?.[requestLabel] !== undefined || names.some((name) => swarmNetworkOf(name, networks) !== undefined)
  )
}

/**
 * Returns the user's network settings from the container's label, if the container runs in a network namespace that
 * Skep sets up (Podman). Also checks the network mode, because the label may be inherited from a committed image.
 */
export function namespaceRequestOf({ Config, HostConfig }: ContainerInspect): ContainerRequest | undefined {
  const request = containerRequestOf(Config.Labels)
  return HostConfig?.NetworkMode === `ns:${namespacePath(request?.namespaceId ?? '')}` ? request : undefined
}

/** Returns the swarm networks of a container, except those that a task gets from its service. */
export function membershipsOf(
  container: ContainerInspect,
  networks: readonly NetworkSummary[],
): readonly NetworkMembership[] {
  const { Labels } = container.Config
  const labelled = new Map(Object.entries(containerRequestOf(Labels)?.endpoints ?? {}))
  if (namespaceRequestOf(container) !== undefined)
    return Array.from(labelled, ([network, settings]) => ({ network, settings }))
  return Object.entries(container.NetworkSettings.Networks ?? {}).flatMap(([name, settings]) => {
    const endpoint = { name, addresses: addressesIn(settings) }
    const request = endpointRequestOf(settings)
    if (request !== undefined) return [{ ...request, endpoint }]
    const network = swarmNetworkOf(name, networks)
    if (network === undefined || Labels?.[taskIdLabel] !== undefined) return []
    return [{ network, settings: labelled.get(network) ?? chosenSettings(settings), endpoint }]
  })
}

export const addressesIn = ({ IPAMConfig }: EndpointSettings): string[] =>
  [IPAMConfig?.IPv4Address ?? '', IPAMConfig?.IPv6Address ?? ''].filter((address) => address !== '')

/** The ID of an attachment's container. Empty if it has none yet. */
export const ownerOf = ({ spec }: AssignedTask): string => spec.NetworkAttachmentSpec?.ContainerID ?? ''

export const networkNameOf = ({ networks }: AssignedTask): string => networks[0]?.network.spec.Name ?? ''

export const addressesOf = ({ networks }: AssignedTask): string[] =>
  networks.flatMap(({ addresses }) => addresses.map(withoutPrefix))

/**
 * Whether the attachment is for this network and reserves all of the container's addresses in it. In node-local
 * networks, managers assign no addresses, so any address matches.
 */
export function covers(attachment: AssignedTask, { network, endpoint }: NetworkMembership): boolean {
  const reserved = addressesOf(attachment)
  const isReserved = (address: string) => reserved.length === 0 || reserved.includes(address)
  return networkNameOf(attachment) === network && (endpoint?.addresses ?? []).every(isReserved)
}

/** Behaviour: moby daemon/container_operations.go, buildEndpointDNSNames. */
export function dnsNames(
  { Id, Name = '', Config }: ContainerInspect,
  { settings }: NetworkMembership,
): string[] {
  const names = [
    Name.replace(/^\//, ''),
    ...(settings.Aliases ?? []),
    Id.slice(0, shortIdLength),
    Config.Hostname ?? '',
  ]
  return [...new Set(names)].filter((name) => name !== '')
}

/** Whether the engine failed to restart the container because its network was missing or its address taken. */
export function isStranded({ State, HostConfig }: ContainerInspect): boolean {
  return (
    State.Status === 'exited' &&
    ['always', 'unless-stopped'].includes(HostConfig?.RestartPolicy?.Name ?? '') &&
    /network \S+ not found|Address already in use/.test(State.Error)
  )
}
