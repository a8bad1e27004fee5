// The server and client that hosts use to talk to each other during a migration. Both sides authenticate with their
// node certificates.
import type { TLSSocket } from 'node:tls'
import {
  certificateIdentity,
  nodeTlsOptions,
  parseCertificate,
  peerCertificate,
  type NodeCredentials,
} from '../ca/index.js'
import type { IoEnv } from '../env/io.js'
import { SwarmError } from '../model/errors.js'
import type { Spec } from '../model/spec/index.js'
import { formatHostPort, type HostPort } from '../node/cluster-port/addresses.js'
import { ClusterServer } from '../node/cluster-port/cluster-server.js'
import { callPath, connectForCalls } from '../node/cluster-port/connect.js'
import {
  CallClient,
  defineNodeCall,
  handle,
  megabytes,
  untrustedPeer,
  type CallContext,
} from '../wire/rpc/index.js'
import {
  InventoryCallSchema,
  InventorySchema,
  StepCallSchema,
  StepResultSchema,
  type Inventory,
  type StepResult,
} from './protocol.js'

/** The requests that a migration's coordinator can send to a host. */
export interface HostCalls {
  inventory(args: Spec<typeof InventoryCallSchema>): Promise<Inventory>
  step(args: Spec<typeof StepCallSchema>): Promise<StepResult>
}

const limits = { requestBytes: 8 * megabytes, replyBytes: 4 * megabytes, timeoutMs: 30_000, perPeer: 8 }

export const migrationCalls = {
  inventory: defineNodeCall({
    name: 'inventory',
    request: InventoryCallSchema,
    reply: InventorySchema,
    // The host queries dockerd, which responds slowly when its swarm has no leader.
    limits: { ...limits, timeoutMs: 45_000 },
  }),
  step: defineNodeCall({ name: 'step', request: StepCallSchema, reply: StepResultSchema, limits }),
}

/**
 * Creates the server for the migration port. It refuses clients that lack a manager certificate of this swarm.
 * @param getCalls receives the caller's node ID, and must check that the node is still a manager.
 */
export function buildMigrationServer(
  env: IoEnv,
  credentials: NodeCredentials,
  getCalls: (callerId: string) => HostCalls,
): ClusterServer {
  const createCalls = ({ caller }: CallContext) => {
    // Nobody forwards these calls, so the caller must be the owner of the connection's certificate.
    if (caller.identity === undefined || caller.isForwarded)
      throw new SwarmError('PermissionDenied', 'only a manager of this swarm can order a migration')
    return getCalls(caller.identity.nodeId)
  }
  const { clusterId } = certificateIdentity(parseCertificate(credentials.certificatePem))
  return new ClusterServer(env, clusterId, credentials, {
    sockets: new Map(),
    calls: [
      handle(migrationCalls.inventory, (args, context) => createCalls(context).inventory(args)),
      handle(migrationCalls.step, (args, context) => createCalls(context).step(args)),
    ],
    getRole: ({ role }) => role,
  })
}

/** Returns a client for another host, whose certificate must identify it as node `nodeId`. */
export function createHostClient(
  env: IoEnv,
  credentials: NodeCredentials,
  nodeId: string,
  address: HostPort,
): HostCalls {
  let certificatePem = ''
  const options = {
    tls: nodeTlsOptions(credentials, nodeId),
    verify: (socket: TLSSocket) => (certificatePem = peerCertificate(socket)?.pem ?? ''),
  }
  const connect = (signal: AbortSignal) => connectForCalls(env, address, callPath, options, signal)
  const host = new CallClient(env).to(untrustedPeer(nodeId, formatHostPort(address), connect))
  return {
    // The swarm will store the certificate, so it comes from the TLS handshake, and not from the host's reply.
    inventory: async (args) => ({ ...(await host.call(migrationCalls.inventory, args)), certificatePem }),
    step: (args) => host.call(migrationCalls.step, args),
  }
}
