import { swarmNetworkIdLabel } from '../../engine/swarm-networks.js'
import type { SimWorld } from '../../engine/sim/world.js'
import type { AssignedTask, NetworkPlan } from '../interface.js'
import { bridgeDriver, endpointSettings, engineNetwork, overlayNetworks } from '../task-networks.js'

/** The simulated counterpart of `EngineNetworks`, without conflicts of subnets or names. */
export function joinNetworks(world: SimWorld, task: AssignedTask): NetworkPlan {
  const endpoints = overlayNetworks(task).map((attachment) => {
    const { network } = attachment
    const { name } =
      carriersIn(world).find(({ labels }) => labels[swarmNetworkIdLabel] === network.id) ??
      create(world, network)
    return [name, endpointSettings(task, attachment, bridgeDriver)] as const
  })
  const [first] = endpoints
  if (first === undefined) return {}
  return { NetworkMode: first[0], NetworkingConfig: { EndpointsConfig: Object.fromEntries(endpoints) } }
}

function create(world: SimWorld, network: AssignedTask['networks'][number]['network']) {
  const name = network.spec.Name ?? ''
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

/** Removes those of `names` that no longer have a container. */
export function leaveNetworks(world: SimWorld, names: readonly string[]): void {
  // Most containers of a crowd are in no network, and their engines have never made any.
  if (names.every((name) => name === 'bridge')) return
  for (const network of carriersIn(world)) {
    const isLeft = names.includes(network.name) && world.usersOfNetwork(network).length === 0
    if (isLeft) world.networks.remove(network)
  }
}

function carriersIn({ networks }: SimWorld) {
  return networks.list().filter(({ labels }) => labels[swarmNetworkIdLabel] !== undefined)
}
