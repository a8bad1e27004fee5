import type { KeyReadWriter, NodeIdentity } from '../ca/index.js'
import { copyDatabase, DatabaseThread, type Sealer } from '../db/index.js'
import type { Env } from '../env/env.js'
import { EventLog, eventSchema } from '../events/event-log.js'
import { noLeaderText } from '../manager/manager.js'
import { formatProblem } from '../model/data-format.js'
import { clusterError, errorText, SwarmError } from '../model/errors.js'
import {
  NotLeaderError,
  RaftDriver,
  SqliteLog,
  decodeMemberContext,
  encodeMemberContext,
  formNewCluster,
  raftLogSchema,
  type MemberContext,
  type StateMachine,
} from '../raft/index.js'
import { PeerTransport } from '../raft/transport/index.js'
import { ObjectPersistence, encodeSnapshot, loadObjects, objectSchema } from '../store/persistence.js'
import { Store } from '../store/store.js'
import { checkSupported, UnsupportedStateError } from '../store/unsupported.js'
import { databaseFailure } from './damage.js'
import { DataKeyRotation, dataSealer } from './data-key-rotation.js'
import { dialMember } from './raft-dial.js'
import type { SavedNodeState, SwarmDirectory } from './state-file.js'

export interface ReplicaOptions {
  readonly keys: KeyReadWriter
  readonly identity: NodeIdentity
  readonly state: SavedNodeState
  /** This node founds the swarm: its log begins with itself as the only member. */
  readonly isFounder: boolean
  /** Another member says that this one was removed. May be called again. */
  readonly onRemoved: () => void
  /** The swarm's state needs a newer build. This member applies nothing more. May be called again. */
  readonly onUnsupported: (error: Error) => void
}

interface Parts {
  readonly store: Store
  readonly raft: RaftDriver
  readonly transport: PeerTransport
  readonly events: EventLog
  readonly db: DatabaseThread
  readonly persistence: ObjectPersistence
  readonly keyRotation: DataKeyRotation
}

/**
 * A manager's copy of the swarm's state: the raft log, the store that the log changes, and both on disk. They are joined
 * here because raft and the store know nothing of each other.
 */
export class Replica {
  readonly store: Store
  readonly raft: RaftDriver
  readonly transport: PeerTransport
  readonly events: EventLog
  readonly #env: Env
  readonly #db: DatabaseThread
  readonly #persistence: ObjectPersistence
  readonly #keyRotation: DataKeyRotation

  private constructor(env: Env, parts: Parts) {
    this.#env = env
    this.store = parts.store
    this.raft = parts.raft
    this.transport = parts.transport
    this.events = parts.events
    this.#db = parts.db
    this.#persistence = parts.persistence
    this.#keyRotation = parts.keyRotation
  }

  /**
   * Opens what is on disk. The member takes part in raft, but hears nothing from the others before `connect`.
   * @throws {SwarmError} Internal if the database is damaged or does not fit the key.
   */
  static async open(env: Env, directory: SwarmDirectory, options: ReplicaOptions): Promise<Replica> {
    const { dataKey, pendingDataKey } = options.keys
    if (dataKey === undefined)
      throw new SwarmError('Internal', 'the key file of this manager holds no data key')
    const path = directory.managerDatabase
    try {
      const schema = [...raftLogSchema, ...objectSchema, ...eventSchema]
      const db = await DatabaseThread.open(path, { schema, log: env.log })
      try {
        return new Replica(env, await openParts(env, db, dataSealer(dataKey, pendingDataKey), options))
      } catch (error) {
        await db.close()
        throw error
      }
    } catch (error) {
      throw databaseFailure(path, error)
    }
  }

  /** From here on, messages of other members arrive. */
  connect(): void {
    this.transport.attach(this.raft)
  }

  get hasLog(): boolean {
    return this.raft.status().lastIndex > 0
  }

  /** The leader's node and its address, as far as this member knows. */
  get leader(): MemberContext | undefined {
    const { leaderId } = this.raft.leadership
    if (leaderId === undefined) return undefined
    const listed = this.raft.membership.members.find(({ id }) => id === leaderId)?.context
    // The leader's own message is newer than the log.
    return decodeMemberContext(this.transport.contextOf(leaderId) ?? listed ?? '')
  }

  /** Copies the database as of one moment after the call: all that is applied here by now, at least. */
  async copyDatabase(path: string): Promise<void> {
    // An entry is applied once a majority has it, which may be before it is on this disk.
    await this.#db.write([])
    await copyDatabase(this.#db.path, path)
  }

  /** Makes another member the leader, so that nobody has to wait for an election. */
  async handOver(): Promise<void> {
    if (!this.raft.leadership.isLeader || this.raft.membership.members.length <= 1) return
    await this.raft.transferLeadership().catch((error: unknown) => {
      this.#env.log.warn({ err: errorText(error) }, 'no other manager took over leadership')
    })
  }

  async close(): Promise<void> {
    await this.#keyRotation.stop()
    await this.raft.stop()
    this.transport.stop()
    try {
      await this.#persistence.stop()
    } finally {
      await this.#db.close()
    }
  }
}

async function openParts(
  env: Env,
  db: DatabaseThread,
  sealer: Sealer,
  { state, identity, keys, isFounder, onRemoved, onUnsupported }: ReplicaOptions,
): Promise<Parts> {
  await refuseFormat1(db)
  const stored = await loadObjects(db, sealer)
  // The store proposes to the log and the log applies to the store: the log comes second.
  const log: { raft?: RaftDriver } = {}
  const store = new Store(env, {
    propose: (data) => {
      if (log.raft === undefined) throw new SwarmError('Unavailable', noLeaderText)
      return propose(log.raft, data)
    },
  })
  for (const { table, object } of stored.objects) checkSupported(table, object)
  if (stored.appliedIndex > 0) store.restore(stored.appliedIndex, stored.objects)
  const id = memberId(state)
  const context = () => encodeMemberContext({ nodeId: identity.nodeId, addr: state.advertiseAddr })
  const transport = new PeerTransport(env, {
    id,
    context,
    dial: dialMember(env, keys),
    nodeIdOf: (other) => decodeMemberContext(other)?.nodeId,
    onRemoved,
  })
  const events = await EventLog.open(env, db, sealer)
  store.watch((commit) => events.onCommit(commit))
  const onPersisted = (index: number) => {
    log.raft?.compactTo(index).catch((error: unknown) => {
      env.log.warn({ err: errorText(error) }, 'could not compact the raft log; retrying later')
    })
  }
  const persistence = new ObjectPersistence(env, db, sealer, store, onPersisted, events)
  const storage = new SqliteLog(db, sealer)
  if (state.newCluster === true) await formNewCluster(storage, store.appliedIndex, id, context())
  const raft = await RaftDriver.start(env, {
    id,
    storage,
    stateMachine: stateMachineOf(store, persistence, onUnsupported),
    transport,
    ...(isFounder && { bootstrap: { context: context() } }),
    // Going on could acknowledge what is not on disk, or make members differ.
    onFatal: (error) => {
      if (!(error.cause instanceof UnsupportedStateError)) throw error
      onUnsupported(error.cause)
    },
  })
  log.raft = raft
  const keyRotation = new DataKeyRotation(env, keys, sealer, [storage, persistence])
  return { store, raft, transport, events, db, persistence, keyRotation }
}

/** A swarm folder that was copied or unpacked by hand comes without the data root's mark of its format. */
async function refuseFormat1(db: DatabaseThread): Promise<void> {
  const tables = await db.read("SELECT name FROM sqlite_schema WHERE name = 'stored_objects'")
  if (tables.length > 0)
    throw new SwarmError('FailedPrecondition', `cannot use ${db.path}: ${formatProblem(1)}`)
}

function memberId({ raftMemberId }: SavedNodeState): string {
  if (raftMemberId === undefined) throw new SwarmError('Internal', 'the node state names no raft member')
  return raftMemberId
}

function propose(raft: RaftDriver, data: Uint8Array): number {
  try {
    return raft.propose(data)
  } catch (error) {
    if (error instanceof NotLeaderError) throw clusterError('Unknown', noLeaderText, { cause: error })
    throw error
  }
}

/** The store as what the log drives. A member that lags too far behind is sent all objects. */
function stateMachineOf(
  store: Store,
  persistence: ObjectPersistence,
  onUnsupported: ReplicaOptions['onUnsupported'],
): StateMachine {
  return {
    appliedIndex: store.appliedIndex,
    apply: (index, _term, data) => store.apply(index, data),
    snapshot: () => encodeSnapshot(store.view),
    restore: ({ index }, content) =>
      persistence.stage(index, content).catch((error: unknown) => {
        if (error instanceof UnsupportedStateError) onUnsupported(error)
        throw error
      }),
  }
}
