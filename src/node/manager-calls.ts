import { Type } from 'typebox'
import { nodeTlsOptions, type KeyReadWriter, type NodeIdentity } from '../ca/index.js'
import type { IoEnv } from '../env/io.js'
import type { Manager } from '../manager/manager.js'
import { clusterError } from '../model/errors.js'
import { Shape } from '../model/shape.js'
import { applyForwarded } from '../manager/forwarding-control.js'
import { repeatable } from '../manager/leader-access.js'
import { defaultClusterPort, parseHostPort } from './addresses.js'
import { attachmentHandlers } from './attachments/calls.js'
import { certificateCall, rootCaCall } from './certificates.js'
import { callNode, type Caller } from './cluster-port/cluster-calls.js'
import type { CallHandler } from './cluster-port/cluster-server.js'
import { discover, discoverCall } from './discovery/calls.js'
import type { LeaderCalls } from './leader-calls.js'
import { joinRaftCall, leaveRaftCall, probeCall } from './raft-membership.js'
import { managersOnlyText } from './refusals.js'

/** Asks the leader which managers it can reach. */
export const reachabilityCall = 'reachability'

/** Asks the leader to make a node open a tunnel to the calling manager. */
export const tunnelCall = 'open-tunnel'
const tunnelShape = new Shape(
  Type.Object({ nodeId: Type.String(), tunnelId: Type.String(), purpose: Type.String() }),
)

/** Forwards an API write from a follower to the leader. */
export const writeCall = 'write'

interface ManagerCallOptions {
  readonly keys: KeyReadWriter
  readonly identity: NodeIdentity
  /** Undefined until the manager has started. */
  readonly running: () => Manager | undefined
  readonly leader: LeaderCalls
}

type LeaderHandler = (args: unknown, caller: Caller, manager: Manager) => Promise<unknown>

/** Returns the handlers of the calls that managers serve, by call name. */
export function managerCalls(env: IoEnv, options: ManagerCallOptions): ReadonlyMap<string, CallHandler> {
  const { keys, identity } = options
  const onLeader = (name: string, handler: LeaderHandler): [string, CallHandler] => [
    name,
    leaderOnly(options, name, handler),
  ]
  return new Map<string, CallHandler>([
    [probeCall, () => Promise.resolve({ nodeId: identity.nodeId })],
    onLeader(rootCaCall, (_args, _caller, manager) =>
      Promise.resolve({ rootPem: manager.caServer.rootPem() }),
    ),
    onLeader(certificateCall, async (args, caller, manager) => ({
      ...(await repeatable(() => manager.caServer.issue(args, caller.identity))),
      managers: manager.dispatcher.managers,
    })),
    onLeader(joinRaftCall, (args, caller, manager) =>
      repeatable(() =>
        manager.members.join(args, voterOf(caller), (addr, nodeId) => probe(env, keys, addr, nodeId)),
      ),
    ),
    onLeader(leaveRaftCall, (_args, caller, manager) =>
      repeatable(() => manager.resign(managerOf(caller).identity.nodeId)),
    ),
    onLeader(writeCall, (args, caller, manager) => {
      managerOf(caller)
      return applyForwarded(manager.controlFor, args)
    }),
    onLeader(tunnelCall, (args, caller, manager) => {
      const { nodeId } = managerOf(caller).identity
      if (!tunnelShape.validate(args)) throw clusterError('InvalidArgument', 'malformed request for a tunnel')
      return Promise.resolve(manager.openTunnel(args, nodeId))
    }),
    ...Object.entries(attachmentHandlers).map(([name, handler]) =>
      onLeader(name, (args, caller, manager) => handler(manager, memberOf(caller).nodeId, args)),
    ),
    onLeader(discoverCall, async (args, caller, manager) => {
      const { nodeId } = memberOf(caller)
      // Confirm leadership first. A deposed leader's stale store could grant access for a task that has since ended.
      await repeatable(() => manager.readBarrier())
      return discover(manager, nodeId, args)
    }),
    onLeader(reachabilityCall, (_args, caller, manager) => {
      managerOf(caller)
      return Promise.resolve(manager.members.reachabilities())
    }),
  ])
}

/** Wraps a handler so that it runs only on the leader. A follower forwards the call, unless it was already forwarded. */
function leaderOnly(
  { running, leader }: ManagerCallOptions,
  name: string,
  handler: LeaderHandler,
): CallHandler {
  return async (args, caller) => {
    const here = running()
    if (here?.isLeading === true) return handler(args, caller, here)
    if (caller.isForwarded) {
      throw clusterError('Unavailable', `more than one redirect to leader from: ${caller.remoteAddress}`)
    }
    const { identity, remoteAddress } = caller
    return leader.call(name, args, { identity, remoteAddress })
  }
}

/** Returns the caller's identity. Throws unless the caller is a manager or a worker. */
function memberOf({ identity }: Caller): NodeIdentity {
  if (identity === undefined || identity.role === 'witness') {
    throw clusterError('PermissionDenied', 'Permission denied: only nodes of the swarm may do that')
  }
  return identity
}

/** Returns the caller. Throws unless it is a manager or a witness, the only roles that can be Raft members. */
function voterOf(caller: Caller): { readonly identity: NodeIdentity; readonly remoteAddress: string } {
  const { identity, remoteAddress } = caller
  return identity?.role === 'witness' ? { identity, remoteAddress } : managerOf(caller)
}

function managerOf(caller: Caller): { readonly identity: NodeIdentity; readonly remoteAddress: string } {
  const { identity, remoteAddress } = caller
  if (identity?.role !== 'manager') {
    throw clusterError('PermissionDenied', managersOnlyText)
  }
  return { identity, remoteAddress }
}

/** Rejects unless the node `nodeId` responds at `addr`. */
async function probe(env: IoEnv, keys: KeyReadWriter, addr: string, nodeId: string): Promise<void> {
  const address = parseHostPort(addr, defaultClusterPort)
  if (address === undefined) throw clusterError('InvalidArgument', `malformed address ${addr}`)
  const tls = nodeTlsOptions(keys.credentials, nodeId)
  const { result } = await callNode(env, address, probeCall, {}, { tls, maxResponseBytes: 1024 })
  const responder = typeof result === 'object' && result !== null && 'nodeId' in result ? result.nodeId : ''
  if (responder !== nodeId) throw clusterError('FailedPrecondition', `another node answers at ${addr}`)
}
