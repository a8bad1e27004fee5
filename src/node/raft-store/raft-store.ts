import { dirname } from 'node:path'
import type { KeyReadWriter, NodeIdentity } from '../../ca/index.js'
import { DatabaseError, type Database, type Sealer } from '../../env/db/index.js'
import type { IoEnv } from '../../env/io.js'
import { ballastFractions } from '../../env/ballast.js'
import type { EventLog } from '../../manager/events/event-log.js'
import { noLeaderError } from '../../manager/manager.js'
import { isFull } from '../../model/nodes/disk.js'
import { SwarmError } from '../../model/errors.js'
import {
  NotLeaderError,
  RaftDriver,
  type RaftDriverOptions,
  decodeMemberContext,
  encodeMemberContext,
  formNewCluster,
  raftLogChain,
  type MemberContext,
  type StateMachine,
} from '../../raft/index.js'
import { BucketTransport } from '../../raft/bucket/index.js'
import { PeerTransport } from '../../raft/transport/index.js'
import { ObjectPersistence, encodeSnapshot } from '../../store/persistence.js'
import { Store } from '../../store/store.js'
import { checkSupported, UnsupportedStateError } from '../../store/unsupported.js'
import { databaseFailure } from '../membership/damage.js'
import { connectBucketWitness, type NoteWitnessCheck } from './bucket-witness.js'
import { DataKeyRotation, createDataSealer } from './data-key-rotation.js'
import { openManagerDatabase, type ManagerDatabase } from './manager-database.js'
import { dialMember } from './raft-dial.js'
import { SealedFiles } from './sealed-files.js'
import type { SavedNodeState, SwarmDirectory } from '../membership/state-file.js'

export interface RaftStoreOptions {
  readonly keys: KeyReadWriter
  readonly identity: NodeIdentity
  readonly state: SavedNodeState
  /** True if this node creates the swarm. Its log then starts with itself as the only member. */
  readonly isBootstrapping: boolean
  /** Called, possibly more than once, when another member reports that this one was removed from Raft. */
  readonly onRemoved: () => void
  /** Called, possibly more than once, when the swarm needs a newer skepd. No further entries are applied. */
  readonly onUnsupported: (error: Error) => void
  /** Called when Raft has stopped, because it could not write or apply its log. It acknowledges nothing more. */
  readonly onFatal: (error: Error) => void
  readonly noteWitnessCheck: NoteWitnessCheck
  /** How much of the ballast (reserved disk space) a write may free on a full disk. See `IoEnv.openDatabase`. */
  readonly ballastFraction?: number
}

interface Parts {
  readonly store: Store
  readonly raft: RaftDriver
  readonly transport: PeerTransport
  readonly bucketTransport: BucketTransport
  readonly events: EventLog
  readonly files: SealedFiles
  readonly db: Database
  readonly persistence: ObjectPersistence
  readonly keyRotation: DataKeyRotation
}

/**
 * A manager's copy of the swarm's state: the Raft log, the store that it is applied to, and their database. This class
 * connects Raft and the store, which do not depend on each other.
 */
export class RaftStore {
  readonly store: Store
  readonly raft: RaftDriver
  readonly transport: PeerTransport
  readonly events: EventLog
  readonly files: SealedFiles
  readonly keyRotation: DataKeyRotation
  readonly #env: IoEnv
  readonly #bucketTransport: BucketTransport
  readonly #db: Database
  readonly #persistence: ObjectPersistence

  private constructor(env: IoEnv, parts: Parts) {
    this.#env = env
    this.store = parts.store
    this.raft = parts.raft
    this.transport = parts.transport
    this.events = parts.events
    this.files = parts.files
    this.#bucketTransport = parts.bucketTransport
    this.#db = parts.db
    this.#persistence = parts.persistence
    this.keyRotation = parts.keyRotation
  }

  /**
   * Loads the store from disk and starts Raft. It receives no messages from other members until `connect` is called.
   * @throws {SwarmError} Internal if the database is damaged or does not match the data key.
   */
  static async open(env: IoEnv, directory: SwarmDirectory, options: RaftStoreOptions): Promise<RaftStore> {
    const path = directory.managerDatabase
    const sealer = createSealer(options.keys)
    const database = await openManagerDatabase(
      env,
      path,
      sealer,
      options.isBootstrapping,
      options.ballastFraction,
    )
    try {
      return new RaftStore(env, await openParts(env, directory, database, sealer, options))
    } catch (error) {
      await database.db.close()
      throw databaseFailure(path, error)
    }
  }

  /** Creates a new member's database. After this, a missing or empty database file is treated as data loss. */
  static async create(env: IoEnv, directory: SwarmDirectory, keys: KeyReadWriter): Promise<void> {
    directory.create()
    const { db } = await openManagerDatabase(env, directory.managerDatabase, createSealer(keys), true)
    await db.close()
  }

  /** Starts delivering messages from other members to Raft. */
  connect(): void {
    this.transport.attach(this.raft)
  }

  get hasLog(): boolean {
    return this.raft.status().lastIndex > 0
  }

  /** Whether this member knows that it is a voter. A new member starts as a learner. */
  get hasVote(): boolean {
    const { id, members } = this.raft.status()
    return members.some((member) => member.id === id && member.kind === 'voter')
  }

  /** The leader's node and its address, as far as this member knows. */
  get leader(): MemberContext | undefined {
    const { leaderId } = this.raft.leadership
    if (leaderId === undefined) return undefined
    const listed = this.raft.membership.members.find(({ id }) => id === leaderId)?.context
    // Prefer the address that the leader itself sent, because the one in the log may be outdated.
    return decodeMemberContext(this.transport.getContext(leaderId) ?? listed ?? '')
  }

  /** Writes a consistent copy of the database to `path`. It includes every entry applied before the call. */
  async copyDatabase(path: string): Promise<void> {
    // Flush pending writes first: an entry is applied once a majority has it, which may be before it is on this disk.
    await this.#db.write([])
    await this.#db.copyTo(path)
  }

  /** Transfers leadership to another member, so that the swarm does not have to wait for an election timeout. */
  async handOver(): Promise<void> {
    if (!this.raft.leadership.isLeader || this.raft.membership.members.length <= 1) return
    await this.raft.transferLeadership().catch((error: unknown) => {
      this.#env.log.warn({ err: error }, 'no other manager took over leadership')
    })
  }

  async close(): Promise<void> {
    await this.keyRotation.stop()
    await this.raft.stop()
    this.transport.stop()
    await this.#bucketTransport.stop()
    try {
      await this.#persistence.stop()
    } finally {
      await this.#db.close()
    }
  }
}

async function openParts(
  env: IoEnv,
  directory: SwarmDirectory,
  { db, stored, events, log: storage, logState }: ManagerDatabase,
  sealer: Sealer,
  {
    state,
    identity,
    keys,
    isBootstrapping,
    onRemoved,
    onUnsupported,
    onFatal,
    noteWitnessCheck,
    ballastFraction,
  }: RaftStoreOptions,
): Promise<Parts> {
  // The store and Raft refer to each other, so Raft is filled in after the store is created.
  const log: { raft?: RaftDriver } = {}
  const store = new Store(env, {
    propose: (data) => {
      if (log.raft === undefined) throw noLeaderError('Unavailable')
      return propose(log.raft, data)
    },
  })
  for (const { table, object } of stored.objects) checkSupported(table, object)
  if (stored.appliedIndex > 0) store.restore(stored.appliedIndex, stored.objects)
  const id = requireMemberId(state)
  const context = () => encodeMemberContext({ nodeId: identity.nodeId, addr: state.advertiseAddr })
  const transport = new PeerTransport(env, {
    id,
    context,
    dial: dialMember(env, keys),
    nodeIdOf: (other) => decodeMemberContext(other)?.nodeId,
    onRemoved,
  })
  const bucketTransport = new BucketTransport(env, transport, {
    ...connectBucketWitness(env, directory, store, { nodeId: identity.nodeId, noteCheck: noteWitnessCheck }),
    memberId: id,
    readCommitted: () => log.raft?.committed ?? { index: 0, term: 0 },
    receive: (replies) => log.raft?.receive(replies),
  })
  store.watch((commit) => events.onCommit(commit))
  const onPersisted = (index: number) => {
    log.raft?.compactTo(index).catch((error: unknown) => {
      env.log.warn({ err: error }, 'could not compact the raft log; retrying later')
    })
  }
  // A leader applies entries before they are on its own disk. If the log's write fails, the objects must not be written
  // either, or they would be newer than the log.
  const afterLog: Pick<Database, 'read' | 'write'> = {
    read: (sql, params) => db.read(sql, params),
    async write(ops) {
      // The disk is full, and the last of the reserved space (ballast) is for removing a service. Do not spend it on
      // these objects, which the Raft log already has.
      if (ballastFraction === ballastFractions.removal && isFull(env.files.space(dirname(db.path))))
        throw new DatabaseError(db.path, 'SQLITE_FULL', `the disk of ${db.path} is full`)
      await db.write(ops, raftLogChain)
    },
  }
  const persistence = new ObjectPersistence(env, afterLog, sealer, store, onPersisted, events)
  if (state.newCluster === true) await formNewCluster(storage, store.appliedIndex, id, context())
  const options: RaftDriverOptions = {
    id,
    storage,
    stateMachine: createStateMachine(env, store, persistence, onUnsupported),
    transport: bucketTransport,
    ...(isBootstrapping && { bootstrap: { context: context() } }),
    // Raft must not continue: it could acknowledge entries that are not on disk, or let members diverge.
    onFatal: (error) => {
      if (error.cause instanceof UnsupportedStateError) onUnsupported(error.cause)
      else onFatal(error)
    },
  }
  const raft = await RaftDriver.start(env, options, state.newCluster === true ? undefined : logState)
  log.raft = raft
  const files = new SealedFiles(env.files, dirname(db.path), sealer)
  const keyRotation = new DataKeyRotation(env, keys, sealer, [storage, persistence, files])
  return { store, raft, transport, bucketTransport, events, files, db, persistence, keyRotation }
}

function createSealer({ dataKey, pendingDataKey }: KeyReadWriter): Sealer {
  if (dataKey === undefined)
    throw new SwarmError('Internal', 'the key file of this manager holds no data key')
  return createDataSealer(dataKey, pendingDataKey)
}

function requireMemberId({ raftMemberId }: SavedNodeState): string {
  if (raftMemberId === undefined) throw new SwarmError('Internal', 'the node state names no raft member')
  return raftMemberId
}

function propose(raft: RaftDriver, data: Uint8Array): number {
  try {
    return raft.propose(data)
  } catch (error) {
    if (error instanceof NotLeaderError) throw noLeaderError('Unknown', { cause: error })
    throw error
  }
}

/** Adapts the store to Raft's state machine interface. A snapshot contains all objects. */
function createStateMachine(
  env: IoEnv,
  store: Store,
  persistence: ObjectPersistence,
  onUnsupported: RaftStoreOptions['onUnsupported'],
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
