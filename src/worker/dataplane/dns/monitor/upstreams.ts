import { resolverAddress } from '../../addresses.js'
import type { DnsSandbox } from '../config.js'

/** A DNS server to which queries for names outside the swarm are forwarded. */
export interface UpstreamServer {
  readonly address: string
  /** The network namespace from which queries to this server are sent. */
  readonly from: 'sandbox' | 'host'
}

export interface UpstreamFacts {
  readonly hostServers: readonly string[]
  /**
   * True if the container is also in a non-swarm network, such as a bridge. It may then use the engine's resolver even
   * if its overlay networks are internal.
   */
  readonly hasLocalNetwork: boolean
}

const engineResolver: UpstreamServer = { address: resolverAddress, from: 'sandbox' }

/**
 * Returns a container's upstream DNS servers, in order. The engine's resolver is preferred, because it knows the local
 * networks and honours `--dns`, `daemon.json` and the host's settings. It is not used for a container that has only
 * internal networks, because it could leak queries to the outside through the host's namespace.
 */
export function upstreamsOf(sandbox: DnsSandbox, facts: UpstreamFacts): readonly UpstreamServer[] {
  const { hasEngineResolver, isInternal, servers } = sandbox
  if (hasEngineResolver && (!isInternal || facts.hasLocalNetwork)) return [engineResolver]
  const chosen = servers.filter((address) => address !== resolverAddress)
  if (chosen.length > 0 || isInternal) return chosen.map((address) => ({ address, from: 'sandbox' }))
  return facts.hostServers.map((address) => ({ address, from: 'host' }))
}
