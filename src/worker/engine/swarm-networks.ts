/**
 * Labels that link an engine network to the swarm network that it implements. The two names differ if the engine
 * already had a network with the swarm network's name.
 */
export const swarmNetworkIdLabel = 'skep.network.id'
export const swarmNetworkNameLabel = 'skep.network.name'
