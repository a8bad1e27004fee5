import { resolverAddress } from '../../addresses.js'
import type { DnsSandbox } from '../config.js'

/** A server for the names that the swarm lacks. */
export interface UpstreamServer {
  readonly address: string
  /** The network namespace from which it is asked. */
  readonly from: 'sandbox' | 'host'
}

export interface UpstreamFacts {
  readonly hostServers: readonly string[]
  /** The sandbox is also in a network of the engine, such as a bridge, whose rules then apply. */
  readonly hasLocalNetwork: boolean
}

const engineResolver: UpstreamServer = { address: resolverAddress, from: 'sandbox' }

/**
 * The servers to ask, in order. The engine's resolver knows the local networks, and applies `--dns`, `daemon.json` and the
 * host's settings. But it can ask from the host's namespace, so it gets no names of an internal container.
 */
export function upstreamsOf(sandbox: DnsSandbox, facts: UpstreamFacts): readonly UpstreamServer[] {
  const { hasEngineResolver, isInternal, servers } = sandbox
  if (hasEngineResolver && (!isInternal || facts.hasLocalNetwork)) return [engineResolver]
  const chosen = servers.filter((address) => address !== resolverAddress)
  if (chosen.length > 0 || isInternal) return chosen.map((address) => ({ address, from: 'sandbox' }))
  return facts.hostServers.map((address) => ({ address, from: 'host' }))
}
