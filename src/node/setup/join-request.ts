import type { NetworkInterface } from '../../env/io.js'
import { badRequest, SwarmError } from '../../model/errors.js'
import type { SwarmJoinRequest } from '../../model/spec/index.js'
import {
  defaultClusterPort,
  formatHostPort,
  parseHostPort,
  resolveAddresses,
  type HostPort,
} from '../cluster-port/addresses.js'
import type { JoinTarget } from '../membership/certificates.js'
import type { SavedNodeState } from '../membership/state-file.js'

export interface JoinPlan extends JoinTarget {
  /** The node's addresses. If detection failed, `localAddr` is empty and the host of `advertiseAddr` is 0.0.0.0. */
  readonly state: SavedNodeState
}

const anyHost = '0.0.0.0'

/**
 * Validates the parts of `docker swarm join` that need no manager.
 * @throws {SwarmError} with Docker's text.
 * Behaviour: moby daemon/cluster/swarm.go, Join.
 */
export function planJoin(
  request: SwarmJoinRequest,
  defaultAdvertiseAddr: string | undefined,
  interfaces: readonly NetworkInterface[],
): JoinPlan {
  const listenAddr = request.ListenAddr ?? ''
  if (listenAddr === '') throw badRequest('invalid ListenAddr "": invalid empty address')
  const remoteAddr = request.RemoteAddrs?.[0]
  if (remoteAddr === undefined) throw badRequest('at least 1 RemoteAddr is required to join')
  const address = parseRemoteAddress(remoteAddr)
  const state = resolveJoinAddresses(request, listenAddr, defaultAdvertiseAddr, interfaces)
  return {
    address,
    token: request.JoinToken ?? '',
    availability: parseAvailability(request.Availability),
    state,
  }
}

function parseRemoteAddress(text: string): HostPort {
  if (text === '') throw badRequest('invalid remoteAddr "": invalid empty address')
  const parsed = parseHostPort(text, defaultClusterPort)
  if (parsed === undefined || parsed.host === '') {
    throw badRequest(`invalid remoteAddr ${JSON.stringify(text)}: invalid address`)
  }
  return parsed
}

/** Resolves the node's addresses. If no advertise address is found, managers use the connection's source address. */
function resolveJoinAddresses(
  request: SwarmJoinRequest,
  listenAddr: string,
  defaultAdvertiseAddr: string | undefined,
  interfaces: readonly NetworkInterface[],
): SavedNodeState {
  const dataPathAddr = request.DataPathAddr ?? ''
  const advertiseFrom = request.AdvertiseAddr ?? ''
  // Resolve the listen and data path addresses first. Pass a dummy advertise address, so that the call cannot fail on
  // that one.
  const partial = resolveAddresses(
    { listenAddr, advertiseAddr: '127.0.0.1', dataPathAddr, defaultAdvertiseAddr: undefined },
    addLoopback(interfaces),
  )
  const listen = formatHostPort(partial.listen)
  try {
    const { advertise, dataPath, local } = resolveAddresses(
      { listenAddr, advertiseAddr: request.AdvertiseAddr ?? '', dataPathAddr, defaultAdvertiseAddr },
      interfaces,
    )
    const advertiseAddr = formatHostPort(advertise)
    return { listenAddr: listen, advertiseAddr, dataPathAddr: dataPath, localAddr: local, advertiseFrom }
  } catch (error) {
    if (!(error instanceof SwarmError)) throw error
    return {
      listenAddr: listen,
      advertiseAddr: formatHostPort({ host: anyHost, port: partial.listen.port }),
      dataPathAddr: partial.dataPath,
      localAddr: '',
      advertiseFrom,
    }
  }
}

function addLoopback(interfaces: readonly NetworkInterface[]): readonly NetworkInterface[] {
  const loopback = { name: 'lo', addresses: ['127.0.0.1'], isLoopback: true, isDevice: false }
  const hasLoopback = interfaces.some(({ addresses }) => addresses.includes('127.0.0.1'))
  return hasLoopback ? interfaces : [...interfaces, loopback]
}

/** Parses a node's availability. @throws {SwarmError} Unknown if it is invalid, to match dockerd's status 500. */
export function parseAvailability(text: string | undefined): JoinTarget['availability'] {
  const value = (text || 'active').toLowerCase()
  if (value === 'active' || value === 'pause' || value === 'drain') return value
  throw new SwarmError('Unknown', `invalid Availability: "${text}"`)
}
