/**
 * Labels of an engine's network that carries one of the swarm's on this node. Its own name may be another one,
 * where the engine had a network of that name already.
 */
export const swarmNetworkIdLabel = 'skep.network.id'
export const swarmNetworkNameLabel = 'skep.network.name'
