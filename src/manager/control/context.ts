import type { NodeCredentials } from '../../ca/index.js'
import type { Env } from '../../env/env.js'
import type { Web } from '../../env/web.js'
import type { Node, Service, StackCopyTerms, VolumeMove } from '../../model/objects.js'
import type { ServiceSpec } from '../../model/spec/index.js'
import type { Store, Tx, View } from '../../store/store.js'
import type { KeyPart } from '../keys/key-state.js'
import type { WhyUnreachable } from '../policy/reachable-manager.js'
import type { Control } from './interface.js'
import { findService } from './lookup.js'
import { checkFixedAddresses } from './fixed-addresses.js'
import { checkServiceSize } from './service-limits.js'
import { checkSharedNetwork } from './sidecars.js'
import { checkTemporaryDatabase } from './temporary-databases.js'
import type { OperationKind } from '../operations/kind.js'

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
  /** If absent, no operation can be cancelled. */
  readonly operationKinds?: readonly OperationKind[]
  /** If absent, every node counts as reachable. */
  readonly whyUnreachable?: WhyUnreachable
  /** Rejects unless a manager has this plugin for secrets. If absent, every plugin counts as installed. */
  readonly requireSecretDriver?: (name: string) => Promise<void>
  /** Returns this manager's TLS credentials, which are needed to call an external CA. */
  readonly credentials?: () => NodeCredentials
  /** If absent, the swarm refuses the label `skep.witness`, because it cannot test the bucket. */
  readonly web?: Web
}

/** The hooks by which an optional feature, such as backups, extends the write API. */
export interface ControlPart extends KeyPart {
  /** Implements the methods of `Control` that the core only declares. */
  writes?(context: ControlContext): Partial<Control>
  /**
   * Checks a service that the transaction has written, and may create objects that it needs. A deployment writes all
   * its services before it calls this hook, because an HTTP route may move from one service to another.
   * @param before the service's spec before the transaction. Undefined for a new service.
   * @throws {SwarmError} to refuse the whole transaction.
   */
  admitService?(tx: Tx, service: Service, before: ServiceSpec | undefined): void
  /**
   * Is called when the transaction has set, changed or removed the swarm's label `skep.ui.host`.
   * @throws {SwarmError} to refuse the whole transaction.
   */
  onDashboardHost?(tx: Tx, host: string | undefined): void
  /**
   * Runs at the start of the transaction that gives restored files to their replicas.
   * @throws {SwarmError} FailedPrecondition to fail the restore. The node then puts the earlier files back.
   */
  admitRestore?(tx: Tx, move: VolumeMove): void
  /** In a dry run, leaves a stack as `Control.createStackCopy` and its restores would. */
  assumeStackCopy?(tx: Tx, name: string, terms: StackCopyTerms): void
  /** Returns the services that need a secret without mounting it. Users cannot remove such a secret. */
  secretUsers?(view: View, secretName: string): readonly Service[]
}

/** Checks a written service against other services, and lets each feature do so. See `ControlPart.admitService`. */
export function admitService(parts: readonly ControlPart[], tx: Tx, id: string, before?: ServiceSpec): void {
  checkServiceSize(tx, findService(tx, id), before)
  checkFixedAddresses(tx, findService(tx, id), before)
  checkSharedNetwork(tx, findService(tx, id), before)
  checkTemporaryDatabase(findService(tx, id).spec, before)
  for (const part of parts) part.admitService?.(tx, findService(tx, id), before)
}

/** The membership of the Raft cluster. */
export interface RaftMembers {
  /** Whether the node is a Raft member. */
  has(nodeId: string): boolean
  /** Whether the reachable members would still form a quorum without this node. */
  canRemove(nodeId: string): boolean
  /** Whether the bucket has a vote, and the reachable managers would form no quorum without it. */
  needsBucketWitness(): boolean
}

/** A default `RaftMembers` that needs no Raft: it treats every manager in the store as a reachable member. */
export function membersInStore({ view }: Pick<Store, 'view'>): RaftMembers {
  const isMember = (node: Node | undefined) => node?.role === 'manager'
  return {
    has: (nodeId) => isMember(view.nodes.get(nodeId)),
    canRemove: (nodeId) => view.nodes.list().some((node) => node.id !== nodeId && isMember(node)),
    needsBucketWitness: () => false,
  }
}
