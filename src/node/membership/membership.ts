import {
  certificateIdentity,
  findIssuer,
  parseCertificates,
  tlsInfo,
  verifyChain,
  type KeyReadWriter,
  type NodeIdentity,
} from '../../ca/index.js'
import type { IoEnv } from '../../env/io.js'
import { SerialQueue } from '../../env/serial-queue.js'
import type { NodeDescription } from '../../model/spec/index.js'
import type { SessionMessage } from '../../wire/index.js'
import { CertificateRenewer } from './certificate-renewer.js'
import { ManagerClient } from './manager-client.js'
import type { SavedNodeState } from './state-file.js'

type SessionFacts = Pick<SessionMessage, 'managers' | 'rootCaPem'> & {
  readonly node: Pick<SessionMessage['node'], 'role' | 'certificateStatus'>
}

/** Callbacks through which a role (worker, manager or witness) learns of changes to the node's membership. */
export interface MembershipListener {
  /** Called when managers send the node's role, the list of managers, or the root CA. */
  onSession?(session: SessionFacts): void
  /** Called when the certificate or the trusted root CA has changed. */
  onCredentials?(): void
  /** Called when the node has a new certificate. If this rejects, the node renews the certificate again. */
  onRenewed?(): Promise<void>
}

/**
 * Holds what a node in any role needs to be a member of its swarm: its certificate, the trusted root CA, and the list
 * of managers. Keeps them up to date, and saves them to disk.
 */
export class Membership<State extends Pick<SavedNodeState, 'managers'> = SavedNodeState> {
  readonly nodeId: string
  readonly keys: KeyReadWriter
  readonly managers: ManagerClient
  readonly renewer: CertificateRenewer
  /** Resolves when a manager has opened this node's first session. */
  readonly registered: Promise<void>
  readonly #env: IoEnv
  readonly #writeState: (state: State) => Promise<void>
  readonly #writes = new SerialQueue()
  readonly #listeners: MembershipListener[] = []
  readonly #stopping = new AbortController()
  #state: State
  #isStopped = false

  constructor(env: IoEnv, keys: KeyReadWriter, state: State, writeState: (state: State) => Promise<void>) {
    this.#env = env
    this.keys = keys
    this.#state = state
    this.#writeState = writeState
    this.nodeId = this.identity.nodeId
    this.managers = new ManagerClient(env, keys, state.managers ?? [], (rootPem) => this.#trust(rootPem))
    this.registered = new Promise((resolve) => this.listen({ onSession: () => resolve() }))
    this.renewer = new CertificateRenewer(env, {
      keys,
      request: (csrPem) => this.managers.requestCertificate(csrPem),
      onRenewed: async () => {
        for (const listener of this.#listeners) listener.onCredentials?.()
        for (const listener of this.#listeners) await listener.onRenewed?.()
      },
    })
  }

  /** The node's ID, role and cluster, from its current certificate. */
  get identity(): NodeIdentity {
    return certificateIdentity(this.keys.certificate)
  }

  get state(): State {
    return this.#state
  }

  /** Aborts when `stop` begins. */
  get stopping(): AbortSignal {
    return this.#stopping.signal
  }

  listen(listener: MembershipListener): void {
    this.#listeners.push(listener)
  }

  /** Stops certificate renewal and waits for pending writes. Nothing is written later, but `managers` stays usable. */
  async stop(): Promise<void> {
    this.#stopping.abort(new Error('this node stops'))
    await this.renewer.stop()
    this.#isStopped = true
    await this.#writes.idle()
  }

  /** Updates the node's saved state in memory immediately. Resolves when the change is on disk. */
  save(state: State): Promise<void> {
    this.#state = state
    return this.#write(() => this.#writeState(state))
  }

  /** Adds the trusted root CA and the certificate's issuer, so that the leader can track a CA rotation. */
  describe(description: NodeDescription): NodeDescription {
    const { certificatePem, rootPem } = this.keys.credentials
    return { ...description, TLSInfo: tlsInfo(rootPem, findIssuer(certificatePem, rootPem)) }
  }

  /** Handles a `session` message from the manager. The worker or witness code that holds the session calls this. */
  onSession(session: SessionFacts): void {
    const { remotes } = this.managers
    if (remotes.learn(session.managers)) {
      this.save({ ...this.#state, managers: remotes.managers }).catch((error: unknown) =>
        this.#env.log.error({ err: error }, 'could not save the list of managers'),
      )
    }
    if (session.rootCaPem !== '') this.#trust(session.rootCaPem)
    for (const listener of this.#listeners) listener.onSession?.(session)
    if (session.node.certificateStatus === 'rotate') this.renewer.renewNow()
  }

  /** Switches to a new root CA, but only if that root also verifies this node's certificate. */
  #trust(rootPem: string): void {
    if (rootPem === this.keys.credentials.rootPem) return
    try {
      const [leaf, ...intermediates] = parseCertificates(this.keys.credentials.certificatePem)
      verifyChain(leaf, { roots: parseCertificates(rootPem), intermediates, nowMs: this.#env.nowMs() })
    } catch (error) {
      this.#env.log.warn({ err: error }, 'the managers sent a root CA that this node does not trust')
      return
    }
    this.#write(async () => {
      await this.keys.saveRoot(rootPem)
      for (const listener of this.#listeners) listener.onCredentials?.()
    }).catch((error: unknown) => this.#env.log.error({ err: error }, 'could not save the new root CA'))
  }

  #write(write: () => Promise<void>): Promise<void> {
    return this.#isStopped ? Promise.resolve() : this.#writes.run(write)
  }
}
