import type { KeyReadWriter, NodeIdentity } from '../ca/index.js'
import type { Database, Sealer } from '../env/db/index.js'
import type { IoEnv } from '../env/io.js'
import type { EventLog } from '../manager/events/event-log.js'
import { noLeaderText } from '../manager/manager.js'
import { clusterError, errorText, SwarmError } from '../model/errors.js'
import {
  NotLeaderError,
  RaftDriver,
  SqliteLog,
  decodeMemberContext,
  encodeMemberContext,
  formNewCluster,
  type MemberContext,
  type StateMachine,
} from '../raft/index.js'
import { PeerTransport } from '../raft/transport/index.js'
import { ObjectPersistence, encodeSnapshot } from '../store/persistence.js'
import { Store } from '../store/store.js'
import { checkSupported, UnsupportedStateError } from '../store/unsupported.js'
import { databaseFailure } from './damage.js'
import { DataKeyRotation, dataSealer } from './data-key-rotation.js'
import { openManagerDatabase, type ManagerDatabase } from './manager-database.js'
import { dialMember } from './raft-dial.js'
import type { SavedNodeState, SwarmDirectory } from './state-file.js'

export interface ReplicaOptions {
  readonly keys: KeyReadWriter
  readonly identity: NodeIdentity
  readonly state: SavedNodeState
  /** This node founds the swarm: its log begins with itself as the only member. */
  readonly isBootstrapping: boolean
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
  readonly db: Database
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
  readonly #env: IoEnv
  readonly #db: Database
  readonly #persistence: ObjectPersistence
  readonly #keyRotation: DataKeyRotation

  private constructor(env: IoEnv, parts: Parts) {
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
  static async open(env: IoEnv, directory: SwarmDirectory, options: ReplicaOptions): Promise<Replica> {
    const path = directory.managerDatabase
    const sealer = sealerOf(options.keys)
    const database = await openManagerDatabase(env, path, sealer, options.isBootstrapping)
    try {
      return new Replica(env, await openParts(env, database, sealer, options))
    } catch (error) {
      await database.db.close()
      throw databaseFailure(path, error)
    }
  }

  /** Creates the database of a new member. From then on, a missing or empty file means lost data. */
  static async create(env: IoEnv, directory: SwarmDirectory, keys: KeyReadWriter): Promise<void> {
    directory.create()
    const { db } = await openManagerDatabase(env, directory.managerDatabase, sealerOf(keys), true)
    await db.close()
  }

  /** From here on, messages of other members arrive. */
  connect(): void {
    this.transport.attach(this.raft)
  }

  get hasLog(): boolean {
    return this.raft.status().lastIndex > 0
  }

  /** Whether this member knows that it has a vote. A new one is a learner first. */
  get hasVote(): boolean {
    const { id, members } = this.raft.status()
    return members.some((member) => member.id === id && member.kind === 'voter')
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
    await this.#db.copyTo(path)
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
  env: IoEnv,
  { db, stored, events }: ManagerDatabase,
  sealer: Sealer,
  { state, identity, keys, isBootstrapping, onRemoved, onUnsupported }: ReplicaOptions,
): Promise<Parts> {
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
    stateMachine: stateMachineOf(env, store, persistence, onUnsupported),
    transport,
    ...(isBootstrapping && { bootstrap: { context: context() } }),
    // Going on could acknowledge what is not on disk, or make members differ.
    onFatal: (error) => {
      if (error.cause instanceof UnsupportedStateError) onUnsupported(error.cause)
      else env.crash(error)
    },
  })
  log.raft = raft
  const keyRotation = new DataKeyRotation(env, keys, sealer, [storage, persistence])
  return { store, raft, transport, events, db, persistence, keyRotation }
}

function sealerOf({ dataKey, pendingDataKey }: KeyReadWriter): Sealer {
  if (dataKey === undefined)
    throw new SwarmError('Internal', 'the key file of this manager holds no data key')
  return dataSealer(dataKey, pendingDataKey)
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
  env: IoEnv,
  store: Store,
  persistence: ObjectPersistence,
  onUnsupported: ReplicaOptions['onUnsupported'],
): StateMachine {
  return {
    appliedIndex: store.appliedIndex,
    apply: (index, _term, data) => store.apply(index, data),
    snapshot: () => encodeSnapshot(env, store.view),
    restore: ({ index }, content) =>
      persistence.stage(index, content).catch((error: unknown) => {
        if (error instanceof UnsupportedStateError) onUnsupported(error)
        throw error
      }),
  }
}
