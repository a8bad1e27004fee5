// The server and client that hosts use to talk to each other during a migration. Both sides authenticate with their
// node certificates.
import type { TSchema } from 'typebox'
import {
  certificateIdentity,
  nodeTlsOptions,
  parseCertificate,
  type NodeCredentials,
} from '../../ca/index.js'
import type { IoEnv } from '../../env/io.js'
import { errorText, SwarmError } from '../../model/errors.js'
import { Shape } from '../../model/shape.js'
import type { Spec } from '../../model/spec/index.js'
import type { HostPort } from '../../node/addresses.js'
import { callNode } from '../../node/cluster-port/cluster-calls.js'
import { ClusterServer, type CallHandler } from '../../node/cluster-port/cluster-server.js'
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

const shapes = {
  inventoryCall: new Shape(InventoryCallSchema),
  inventory: new Shape(InventorySchema),
  stepCall: new Shape(StepCallSchema),
  stepResult: new Shape(StepResultSchema),
}
/**
 * Timeout for each type of request. `inventory` gets longer because it queries dockerd, which responds slowly when its
 * swarm has no leader.
 */
const timeoutsMs = { inventory: 45_000, step: 30_000 }
/** Limits the size of responses, because they may come from workers, which are less trusted than managers. */
const maxResponseBytes = 16 * 1024 * 1024

/**
 * Creates the server for the migration port. It refuses clients that lack a manager certificate of this swarm.
 * @param callsOf receives the caller's node ID, and must check that the node is still a manager.
 */
export function migrationServer(
  env: IoEnv,
  credentials: NodeCredentials,
  callsOf: (callerId: string) => HostCalls,
): ClusterServer {
  const handler =
    <S extends TSchema>(
      shape: Shape<S>,
      call: (calls: HostCalls, args: Spec<S>) => Promise<unknown>,
    ): CallHandler =>
    async (args, { sender }) => {
      if (sender?.role !== 'manager')
        throw new SwarmError('PermissionDenied', 'only a manager of this swarm can order a migration')
      return call(callsOf(sender.nodeId), checked(shape, args)).catch((cause: unknown) => {
        // The server only passes on the message of a `SwarmError`, so wrap other errors to let the user see them.
        throw cause instanceof SwarmError ? cause : new SwarmError('Unknown', errorText(cause), { cause })
      })
    }
  const { clusterId } = certificateIdentity(parseCertificate(credentials.certificatePem))
  return new ClusterServer(env, clusterId, credentials, {
    sockets: new Map(),
    calls: new Map([
      ['inventory', handler(shapes.inventoryCall, (calls, args) => calls.inventory(args))],
      ['step', handler(shapes.stepCall, (calls, args) => calls.step(args))],
    ]),
    roleOf: ({ role }) => role,
  })
}

/** Returns a client for another host, whose certificate must identify it as node `nodeId`. */
export function remoteHost(
  env: IoEnv,
  credentials: NodeCredentials,
  nodeId: string,
  address: HostPort,
): HostCalls {
  const call = async (name: keyof HostCalls, args: object) => {
    const options = {
      tls: nodeTlsOptions(credentials, nodeId),
      timeoutMs: timeoutsMs[name],
      maxResponseBytes,
    }
    try {
      return (await callNode(env, address, name, args, options)).result
    } catch (error) {
      if (!(error instanceof SwarmError)) throw error
      const text = error.message.replace(
        /^rpc error: .*desc = (?:"transport: (?:Error while dialing: )?)?|"$/g,
        '',
      )
      throw new SwarmError(error.code, error.message.startsWith('rpc') ? text : error.message, {
        cause: error,
      })
    }
  }
  return {
    inventory: async (args) => checked(shapes.inventory, await call('inventory', args)),
    step: async (args) => checked(shapes.stepResult, await call('step', args)),
  }
}

/** Validates a message against `shape`. @throws {SwarmError} InvalidArgument if it does not match. */
export function checked<S extends TSchema>(shape: Shape<S>, value: unknown): Spec<S> {
  if (shape.validate(value)) return value as Spec<S>
  throw new SwarmError('InvalidArgument', `a message has an unknown format${shape.errors(value)}`)
}
