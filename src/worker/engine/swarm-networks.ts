/** Labels that link an engine network to its swarm network. The names differ if the name was already taken. */
export const swarmNetworkIdLabel = 'skep.network.id'
export const swarmNetworkNameLabel = 'skep.network.name'
