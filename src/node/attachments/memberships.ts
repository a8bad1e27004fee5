// Reads from the engine's inspect data which swarm networks a standalone container is configured to join, and compares
// that with its "attachments": the tasks in which the managers reserve its addresses. Does no I/O.

import { withoutPrefix } from '../../model/networks/ip.js'
import { namespacePath } from '../../worker/dataplane/attach/index.js'
import type {
  ContainerInspect,
  ContainerSummary,
  ReceivedEvent,
  NetworkSummary,
} from '../../client/responses.js'
import { swarmNetworkNameLabel } from '../../worker/engine/swarm-networks.js'
import type { EndpointSettings } from '../../worker/engine/types.js'
import { taskIdLabel } from '../../worker/executor/container-config.js'
import type { AssignedTask } from '../../model/tasks/assigned-task.js'
import {
  chosenSettings,
  parseContainerRequest,
  getEndpointRequest,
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
   * The container's endpoint in the engine. Absent if the container has none yet, or on Podman, when the container runs
   * in a network namespace that Skep created for it.
   */
  readonly endpoint?: { readonly name: string; readonly addresses: readonly string[] }
}

/**
 * Resolves a network name or ID to the name of a swarm network. Returns `ref` unchanged if the engine has no such
 * network, and undefined if it is an ordinary, non-swarm network.
 */
export function resolveSwarmNetwork(ref: string, networks: readonly NetworkSummary[]): string | undefined {
  if (builtInModes.test(ref)) return undefined
  let network = networks.find(({ Name }) => Name === ref)
  // Match only long ID prefixes, because a short name such as `db` could also be the start of an ID.
  if (network === undefined && ref.length >= shortIdLength) {
    network = networks.find(({ Id }) => Id.startsWith(ref))
  }
  if (network === undefined) return ref
  return network.Labels?.[swarmNetworkNameLabel]
}

/** Whether an entry in the container list might be on a swarm network, and so is worth a full inspect. */
export function mayBeMember(
  { Labels, NetworkSettings }: ContainerSummary,
  networks: readonly NetworkSummary[],
): boolean {
  if (Labels?.[taskIdLabel] !== undefined) return false
  if (Labels?.[requestLabel] !== undefined) return true
  const names = Object.keys(NetworkSettings?.Networks ?? {})
  return names.some((name) => resolveSwarmNetwork(name, networks) !== undefined)
}

/**
 * On Podman, a container may run in a network namespace that Skep created, with the network settings that the user
 * asked for saved in a label. Returns those settings, or undefined for any other container. The label alone is not
 * proof, because `docker commit` copies labels into images, so this checks the network mode too.
 */
export function getNamespaceRequest({ Config, HostConfig }: ContainerInspect): ContainerRequest | undefined {
  // A task also runs in such a namespace. Do not trust its label, which a deployer could have put into the image.
  if (Config.Labels?.[taskIdLabel] !== undefined) return undefined
  const request = parseContainerRequest(Config.Labels)
  if (request?.namespaceId === undefined) return undefined
  return HostConfig?.NetworkMode === `ns:${namespacePath(request.namespaceId)}` ? request : undefined
}

/**
 * Returns the swarm networks that a container is on. For a task, omits the networks that come from its service spec.
 */
export function listMemberships(
  container: ContainerInspect,
  networks: readonly NetworkSummary[],
): readonly NetworkMembership[] {
  const { Labels } = container.Config
  const labelled = new Map(Object.entries(parseContainerRequest(Labels)?.endpoints ?? {}))
  if (getNamespaceRequest(container) !== undefined)
    return Array.from(labelled, ([network, settings]) => ({ network, settings }))

  const isTask = Labels?.[taskIdLabel] !== undefined
  const memberships: NetworkMembership[] = []
  for (const [name, settings] of Object.entries(container.NetworkSettings.Networks ?? {})) {
    const endpoint = { name, addresses: listRequestedAddresses(settings) }
    const request = getEndpointRequest(settings)
    if (request !== undefined) {
      memberships.push({ ...request, endpoint })
      continue
    }
    const network = resolveSwarmNetwork(name, networks)
    if (network === undefined || isTask) continue
    const requested = labelled.get(network) ?? chosenSettings(settings)
    memberships.push({ network, settings: requested, endpoint })
  }
  return memberships
}

export const listRequestedAddresses = ({ IPAMConfig }: EndpointSettings): string[] =>
  [IPAMConfig?.IPv4Address ?? '', IPAMConfig?.IPv6Address ?? ''].filter((address) => address !== '')

/** Returns the ID of the container that a network attachment task belongs to, or '' if it has no container yet. */
export const getContainerId = ({ spec }: AssignedTask): string =>
  spec.NetworkAttachmentSpec?.ContainerID ?? ''

export const getNetworkName = ({ networks }: AssignedTask): string => networks[0]?.network.spec.Name ?? ''

export const listAssignedAddresses = ({ networks }: AssignedTask): string[] =>
  networks.flatMap(({ addresses }) => addresses.map(withoutPrefix))

/**
 * Whether the attachment task is for this network and reserves all of the container's addresses on it. Managers do not
 * assign addresses on node-local networks, so there any address matches.
 */
export function covers(attachment: AssignedTask, { network, endpoint }: NetworkMembership): boolean {
  const reserved = listAssignedAddresses(attachment)
  const isReserved = (address: string) => reserved.length === 0 || reserved.includes(address)
  return getNetworkName(attachment) === network && (endpoint?.addresses ?? []).every(isReserved)
}

/** Behaviour: moby daemon/container_operations.go, buildEndpointDNSNames. */
export function listDnsNames(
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
  if (State.Status !== 'exited') return false
  const policy = HostConfig?.RestartPolicy?.Name
  if (policy !== 'always' && policy !== 'unless-stopped') return false
  return /network \S+ not found|Address already in use/.test(State.Error)
}

/** Returns the container of an engine event, and whether the event is the start of a container that is not a task. */
export function parseContainerEvent({ Action, Actor }: ReceivedEvent) {
  // A `disconnect` event is about the network, and names the container in an attribute.
  const containerId = Action === 'disconnect' ? Actor?.Attributes?.['container'] : Actor?.ID
  if (containerId === undefined) return undefined
  const isTask = Actor?.Attributes?.[taskIdLabel] !== undefined
  return { containerId, isStandaloneStart: Action === 'start' && !isTask }
}
