import { swarmNetworkIdLabel } from '../../engine/swarm-networks.js'
import type { SimWorld } from '../../engine/sim/world.js'
import type { AssignedTask, NetworkPlan } from '../interface.js'
import { bridgeDriver, endpointSettings, engineNetwork, listOverlayNetworks } from '../task-networks.js'

/**
 * Creates a task's overlay networks on the simulated engine if they are missing, and returns the container's network
 * settings. Unlike the real `EngineNetworks`, it ignores subnet and name conflicts.
 */
export function joinNetworks(world: SimWorld, task: AssignedTask): NetworkPlan {
  const endpoints = listOverlayNetworks(task).map((attachment) => {
    const { network } = attachment
    const { name } =
      listBackingNetworks(world).find(({ labels }) => labels[swarmNetworkIdLabel] === network.id) ??
      create(world, network)
    return [name, endpointSettings(task, attachment, bridgeDriver)] as const
  })
  const [first] = endpoints
  if (first === undefined) return {}
  return { NetworkMode: first[0], NetworkingConfig: { EndpointsConfig: Object.fromEntries(endpoints) } }
}

function create(world: SimWorld, network: AssignedTask['networks'][number]['network']) {
  const name = network.spec.Name
  const isTaken = world.networks.list().some((other) => other.name === name)
  const body = engineNetwork(network, bridgeDriver, isTaken ? `${name}.${network.id}` : name)
  return world.networks.create({
    name: body.Name,
    driver: body.Driver,
    internal: body.Internal,
    attachable: body.Attachable ?? false,
    labels: body.Labels,
    options: body.Options,
    ipam: body.IPAM,
  })
}

/** Removes each of the named networks that no longer has a container. */
export function leaveNetworks(world: SimWorld, names: readonly string[]): void {
  // Fast path for large simulated fleets, in which most containers use no swarm network.
  if (names.every((name) => name === 'bridge')) return
  for (const network of listBackingNetworks(world)) {
    const isLeft = names.includes(network.name) && world.usersOfNetwork(network).length === 0
    if (isLeft) world.networks.remove(network)
  }
}

function listBackingNetworks({ networks }: SimWorld) {
  return networks.list().filter(({ labels }) => labels[swarmNetworkIdLabel] !== undefined)
}
