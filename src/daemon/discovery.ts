import type { Server } from 'node:http'
import { cached } from '../env/cached.js'
import type { Env } from '../env/env.js'
import { SwarmError } from '../model/errors.js'
import { DiscoveryCopy } from '../node/discovery/copy.js'
import type { ManagerClient } from '../node/manager-client.js'
import type { Node } from '../node/node.js'
import { discoveryApi } from '../routes/discovery.js'

/** Creates the read-only API server for this node's tasks that have the label `skep.api=discover`. */
export function discoveryServer(env: Env, node: Node, version: string): Server {
  // Start a new cache each time the node joins a swarm, so that it never serves data from its previous swarm.
  const copyOf = cached((managers: ManagerClient) => new DiscoveryCopy(env, managers))
  return discoveryApi(env, version, () => {
    const managers = node.membership?.managers
    if (managers === undefined)
      throw new SwarmError(
        'Unavailable',
        `this node cannot ask a manager, because its state is ${node.status().state}`,
      )
    return copyOf(managers).read()
  })
}
