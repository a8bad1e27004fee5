import type { NodeCredentials } from '../../ca/index.js'
import type { Env } from '../../env/env.js'
import { clusterError } from '../../model/errors.js'
import type { Meta, Node } from '../../model/objects.js'
import type { Store } from '../../store/store.js'
import type { KeyPart } from '../keys/key-state.js'
import type { Control } from './interface.js'

/** The dependencies of the `Control` methods. */
export interface ControlContext {
  readonly env: Env
  readonly store: Pick<Store, 'view' | 'update'>
  /** Called before a dry run undoes its transaction. It throws if the real write would be refused. */
  readonly checkDryRun?: () => void
  /** Looks up a host-local network on the engine, so that we can tell the user why a service cannot use it. */
  readonly findLocalNetwork: (nameOrId: string) => Promise<string | undefined>
  readonly members: RaftMembers
  readonly parts: readonly ControlPart[]
  /** Returns this manager's TLS credentials, which are needed to call an external CA. */
  readonly credentials?: () => NodeCredentials
}

/** What a feature adds to the writes. */
export interface ControlPart extends KeyPart {
  /** Implements the methods of `Control` that the core only declares. */
  writes?(context: ControlContext): Partial<Control>
}

/** The membership of the Raft cluster. */
export interface RaftMembers {
  /** Whether the node is a Raft member. */
  has(nodeId: string): boolean
  /** Whether the reachable members would still form a quorum without this node. */
  canRemove(nodeId: string): boolean
}

/**
 * Refuses an update that is based on an outdated spec. Call it after all other validation, as Docker does. Unlike
 * Docker, it accepts an older version if the spec has not changed since then.
 * @throws {SwarmError} Unknown, which clients see as HTTP 500. Clients match on the error text.
 */
export function checkVersion(object: Meta, version: number): void {
  const isSameSpec = object.version === version || object.sameSpecVersions?.includes(version) === true
  if (!isSameSpec) throw clusterError('Unknown', 'update out of sequence')
}

/** A default `RaftMembers` that needs no Raft: it treats every manager in the store as a reachable member. */
export function membersInStore({ view }: Pick<Store, 'view'>): RaftMembers {
  const isMember = (node: Node | undefined) => node?.role === 'manager'
  return {
    has: (nodeId) => isMember(view.nodes.get(nodeId)),
    canRemove: (nodeId) => view.nodes.list().some((node) => node.id !== nodeId && isMember(node)),
  }
}
