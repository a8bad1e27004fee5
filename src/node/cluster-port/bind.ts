import { defaultClusterPort, formatHostPort, parseHostPort, type HostPort } from './addresses.js'
import type { ClusterServer } from './cluster-server.js'

/** The address on which a node listens for cluster traffic, and the address that it advertises to other nodes. */
export interface ClusterAddresses {
  readonly listenAddr: string
  readonly advertiseAddr: string
}

/** Starts listening. If the user asked for port 0, the returned state has the port that was assigned. */
export async function bind<T extends ClusterAddresses>(
  server: ClusterServer,
  state: T,
): Promise<{ listen: HostPort; state: T }> {
  const requested = parseHostPort(state.listenAddr, defaultClusterPort)
  const advertised = parseHostPort(state.advertiseAddr, defaultClusterPort)
  if (requested === undefined || advertised === undefined)
    throw new Error('the node state has no usable addresses')
  const listen = await server.listen(requested)
  if (requested.port !== 0) return { listen, state }
  const advertise = { ...advertised, port: advertised.port === 0 ? listen.port : advertised.port }
  return {
    listen,
    state: { ...state, listenAddr: formatHostPort(listen), advertiseAddr: formatHostPort(advertise) },
  }
}
