/**
 * Labels that link an engine network to its swarm network. The two have different names if the engine already had a
 * network with the swarm network's name.
 */
export const swarmNetworkIdLabel = 'skep.network.id'
export const swarmNetworkNameLabel = 'skep.network.name'
