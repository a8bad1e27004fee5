import type { HostEngine } from '../../worker/engine/interface.js'
import type { Env } from '../../env/env.js'
import type { NetworkInspect } from '../convert/network.js'
import { localNetworks } from '../local-networks.js'

/** The start of a network's event. Engines write the fields in this order. */
const networkEvent = /^\{"Type":"network","Action":"\w+","Actor":\{"ID":"(\w+)"/

/**
 * Returns a function that gives the engine's events the IDs, names and drivers of the swarm's networks. Proxies compare
 * these IDs with those in `docker inspect`. An event stays as it is if its network was gone before we could ask for it.
 */
export function networkEventRewriter(env: Env, engine: HostEngine): (line: string) => Promise<string> {
  /** By the engine's ID. A removed network stays until its last event. */
  const known = new Map<string, NetworkInspect>()
  const learn = async () => {
    for (const { engineId, network } of await localNetworks(env, engine)) known.set(engineId, network)
  }
  const learned = learn()
  return async (line) => {
    const [, engineId] = networkEvent.exec(line) ?? []
    if (engineId === undefined) return line
    await learned
    if (!known.has(engineId)) await learn()
    const network = known.get(engineId)
    if (line.includes('"Action":"destroy"')) known.delete(engineId)
    if (network === undefined || network.Id === engineId) return line
    // Parsing would round the nanoseconds.
    return line
      .replace(engineId, network.Id)
      .replace(/"name":"[^"]*"/, () => `"name":${JSON.stringify(network.Name)}`)
      .replace(/"type":"[^"]*"/, () => `"type":${JSON.stringify(network.Driver)}`)
  }
}
