import { createDataSearchLoop } from '../../../src/manager/data/search-loop.js'

/** The leader's search for data, in a swarm whose nodes have no volumes. Tasks with data mounts wait for this loop. */
export const searchOfEmptyNodes = createDataSearchLoop((_node, names) =>
  Promise.resolve(names.map(() => ({ isLocal: true, exists: false }))),
)
