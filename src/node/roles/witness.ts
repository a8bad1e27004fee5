import type { NodeIdentity } from '../../ca/index.js'
import { asError } from '../../env/as-error.js'
import type { IoEnv } from '../../env/io.js'
import { SerialQueue } from '../../env/serial-queue.js'
import type { NodeFacts } from '../../model/nodes/node-facts.js'
import type { NodeDescription } from '../../model/spec/index.js'
import { PeerClose } from '../../raft/transport/index.js'
import { probeCall } from '../../wire/calls/manager-calls.js'
import { handle } from '../../wire/rpc/index.js'
import { SessionClient } from '../../worker/agent/session-client.js'
import { bind } from '../cluster-port/bind.js'
import { ClusterServer, type SocketRoute } from '../cluster-port/cluster-server.js'
import { peerConnection } from '../cluster-port/peer-socket.js'
import type { Membership } from '../membership/membership.js'
import { raftPath } from '../raft-store/raft-dial.js'
import { joinRaft } from '../raft-store/raft-membership.js'
import { FullDiskPause } from './full-disk.js'
import type { WitnessDirectory, WitnessState } from './witness-directory.js'
import { WitnessMember } from './witness-member.js'

export interface WitnessRoleOptions {
  readonly directory: WitnessDirectory
  readonly description: Pick<NodeDescription, 'Hostname' | 'Platform'>
  /** Called each time the witness establishes a session with a manager, including after a reconnect. */
  readonly onSession: () => void
  /** Called when the witness can no longer vote, because it was removed or its disk has failed. */
  readonly onEnded: (error: Error) => void
}

/**
 * Runs this node as a witness: a Raft voter that stores none of the swarm's data. It keeps a session with the managers
 * only to show that it is alive, and is never assigned tasks.
 */
export class WitnessRole {
  readonly #env: IoEnv
  readonly #membership: Membership<WitnessState>
  readonly #options: WitnessRoleOptions
  readonly #server: ClusterServer
  readonly #session: SessionClient
  /** Makes sure that joining Raft and rejoining it after a removal never overlap. */
  readonly #changes = new SerialQueue()
  readonly #pause: FullDiskPause
  #member: WitnessMember | undefined
  #isAnnouncing = false

  constructor(env: IoEnv, membership: Membership<WitnessState>, options: WitnessRoleOptions) {
    this.#env = env
    this.#membership = membership
    this.#options = options
    this.#pause = new FullDiskPause(env, options.directory.path, () => this.#change(() => this.#resume()))
    const { keys, managers, nodeId, identity } = membership
    const raft: SocketRoute = {
      roles: ['manager'],
      acceptsExpired: true,
      accept: (socket, peer) => {
        if (this.#member === undefined) socket.close(PeerClose.NotReady, 'the witness does not vote yet')
        else this.#member.accept(peerConnection(socket), peer)
      },
    }
    this.#server = new ClusterServer(env, identity.clusterId, keys.credentials, {
      sockets: new Map([[raftPath, raft]]),
      calls: [handle(probeCall, () => ({ nodeId }))],
      getRole: (peer) => (this.#isManager(peer) ? peer.role : undefined),
    })
    this.#session = new SessionClient(
      env,
      (timeoutMs) => managers.dialSession(timeoutMs),
      this.#buildFacts(),
      {
        onSession: (session) => {
          const before = managers.remotes.managers
          membership.onSession(session)
          if (before !== managers.remotes.managers)
            this.#server.recheck(new Set(before.flatMap((member) => member.nodeId ?? [])))
        },
        onOpen: () => {
          options.onSession()
          this.#announce()
        },
        onAssignments: () => undefined,
        onMessage: () => undefined,
        onLost: () => undefined,
        onRemoved: () => {
          const text = `this witness was removed from the swarm; to join again, empty ${options.directory.path}`
          if (!membership.stopping.aborted) options.onEnded(new Error(text))
        },
      },
    )
    membership.listen({
      onCredentials: () => {
        this.#server.setCredentials(keys.credentials)
        this.#session.describe(this.#buildFacts())
      },
    })
  }

  /** @throws {Error} if the port is in use, or the file that stores the Raft vote is corrupt. */
  async start(): Promise<void> {
    const { state } = await bind(this.#server, this.#membership.state)
    try {
      await this.#membership.save(state)
      await this.#startMember()
    } catch (error) {
      await this.#server.close()
      throw error
    }
    this.#session.start()
    this.#membership.renewer.start()
  }

  /** Stops the witness. It also shuts down `#membership`, because no other role on this node uses it. */
  async stop(): Promise<void> {
    await this.#membership.stop()
    await this.#session.stop()
    await this.#changes.idle()
    this.#pause.end()
    await this.#member?.stop()
    await this.#server.close()
  }

  async #startMember(): Promise<void> {
    const member = await WitnessMember.start(this.#env, {
      directory: this.#options.directory,
      keys: this.#membership.keys,
      nodeId: this.#membership.nodeId,
      addr: () => this.#membership.state.advertiseAddr,
      onRemoved: () => this.#onEvicted(member),
      onFatal: (error) => this.#change(() => Promise.reject(error)),
    })
    this.#member = member
    this.#announce()
  }

  /** Registers this witness with the leader. A witness relies on the response to learn of its removal from Raft. */
  #announce(): void {
    const member = this.#member
    if (member === undefined || this.#isAnnouncing) return
    this.#isAnnouncing = true
    this.#change(() => this.#joinRaft(member).finally(() => (this.#isAnnouncing = false)))
  }

  async #joinRaft(member: WitnessMember): Promise<void> {
    const { managers, stopping, state } = this.#membership
    const response = await joinRaft(
      this.#env,
      {
        memberId: member.id,
        addr: state.advertiseAddr,
        isMember: () => false,
        firstDelayMs: 0,
        managers,
      },
      stopping,
    )
    if (response === 'removed') this.#onEvicted(member)
    else if (response !== 'stopped' && response.addr !== state.advertiseAddr)
      await this.#membership.save({ ...this.#membership.state, advertiseAddr: response.addr })
  }

  /** Rejoins Raft as a new member after this witness was removed, for example by `--force-new-cluster`. */
  #onEvicted(member: WitnessMember): void {
    const { stopping, nodeId } = this.#membership
    if (this.#member !== member || stopping.aborted) return
    this.#member = undefined
    this.#env.log.warn({ node: nodeId }, 'witness was removed from the raft cluster; rejoining')
    this.#change(async () => {
      await member.stop()
      await this.#options.directory.forgetVote()
      if (!stopping.aborted) await this.#startMember()
    })
  }

  #change(change: () => Promise<void>): void {
    this.#changes
      .run(() => change().catch((error: unknown) => this.#pauseVoting(error)))
      .catch((error: unknown) => this.#options.onEnded(asError(error)))
  }

  /** Stops voting until the disk has free space. The session stays open, and reports why. @throws any other `error`. */
  async #pauseVoting(error: unknown): Promise<void> {
    if (!this.#pause.explains(error)) throw error
    const member = this.#member
    this.#member = undefined
    await member?.stop()
    this.#pause.begin()
    this.#session.describe(this.#buildFacts())
  }

  async #resume(): Promise<void> {
    if (this.#membership.stopping.aborted) return
    this.#pause.end()
    this.#session.describe(this.#buildFacts())
    await this.#startMember()
  }

  #buildFacts(): NodeFacts {
    const { description } = this.#options
    const diskPressure = this.#pause.cause === '' ? undefined : this.#pause.pressure
    return {
      description: this.#membership.describe({
        ...description,
        Resources: {},
        Engine: { EngineVersion: 'witness' },
      }),
      ...(diskPressure && { diskPressure }),
    }
  }

  /**
   * Whether a peer is a manager. A witness has no store, so it checks Raft's members and its own manager list. While it
   * knows no Raft members, this is true for every peer.
   */
  #isManager({ nodeId }: NodeIdentity): boolean {
    const members = this.#member?.nodeIds ?? []
    const isListed = this.#membership.managers.remotes.managers.some((manager) => manager.nodeId === nodeId)
    return members.length === 0 || members.includes(nodeId) || isListed
  }
}
