import type { Duplex } from 'node:stream'
import { Agent, EngineProxy, type NetworkConsumer } from '../worker/agent/index.js'
import {
  certificateIdentity,
  issuerOf,
  parseCertificates,
  tlsInfo,
  verifyChain,
  type KeyReadWriter,
  type NodeRole,
} from '../ca/index.js'
import type { Finding } from '../worker/doctor/index.js'
import type { HostEngine } from '../worker/engine/interface.js'
import { anySignal } from '../env/any-signal.js'
import { inTime } from '../env/deadline.js'
import { sleep, type Env } from '../env/env.js'
import { newId } from '../env/id.js'
import { SerialQueue } from '../env/serial-queue.js'
import type { Executor } from '../worker/executor/interface.js'
import { SwarmError, errorText } from '../model/errors.js'
import type { Manager } from '../manager/manager.js'
import type { StopScope } from '../model/node-absence.js'
import { NodeImages } from '../worker/transfer/index.js'
import type { IssuedCertificate, SessionMessage, TunnelMessage } from '../wire/index.js'
import { defaultClusterPort, parseHostPort, type NetworkInterface } from './addresses.js'
import type { Backup } from './backup/backup.js'
import { CertificateRenewer } from './certificate-renewer.js'
import { certificateCall, certificateTimeoutMs, readIssued } from './certificates.js'
import { addressedDataPath } from './data-path.js'
import { taskDatabaseFailure } from './damage.js'
import type { Bootstrap } from './bootstrap.js'
import { attachmentClient } from './attachments/calls.js'
import { ContainerAttachments } from './attachments/container-attachments.js'
import type { ManagerRun } from './manager-run.js'
import { ManagerAccess } from './manager-access.js'
import { joinRaft, leaveRaft } from './raft-membership.js'
import { noManagerText } from './refusals.js'
import { Remotes, type RemoteManager } from './remotes.js'
import type { SavedNodeState, SwarmDirectory } from './state-file.js'
import { serveTunnel, tunnelPath, tunnelTimeoutMs } from './tunnels.js'

/** This host's contribution to a swarm. */
export interface Host {
  readonly hostname: string
  readonly executor: Executor
  /** Gives managers access to the containers of this node's tasks. */
  readonly engine: HostEngine
  /** Name of the engine's own network that is called `nameOrId`, if there is one. */
  readonly findLocalNetwork: (nameOrId: string) => Promise<string | undefined>
  /** Carries the traffic between the containers of the nodes. */
  readonly network: HostNetwork
  /** Looks for faults of this host, for the managers. */
  readonly examine: () => Promise<readonly Finding[]>
}

export interface HostNetwork extends NetworkConsumer {
  /** The node has left its swarm: nothing of the swarm's networks stays on the host. */
  remove(): Promise<void>
}

export interface RunOptions {
  readonly keys: KeyReadWriter
  readonly state: SavedNodeState
  /** Only at the founding; later the recorded addresses are used. */
  readonly bootstrap?: Bootstrap
  readonly interfaces: () => readonly NetworkInterface[]
  /** The managers removed this node from the swarm: it takes part no longer. */
  readonly onRemoved: (reason: string) => void
  /** This manager needs an upgrade before it can continue. */
  readonly onUnsupported: (error: Error) => void
}

/** Behaviour: moby/swarmkit node/node.go: the wait before a manager that failed starts again doubles up to this. */
const maxRestartDelayMs = 30_000
const firstRestartDelayMs = 200
/** A log that is there is read in less. */
const logReadMs = 300
/** How old a manager's knowledge of who can be reached may be. */
const reachabilityAgeMs = 1000
const reachabilityTimeoutMs = 1000
/** Longer than the leader waits for the addresses. */
const attachTimeoutMs = 15_000

/**
 * One run of this node as a member of a swarm, from start to stop: the agent, the certificate that is renewed,
 * and, while the certificate says so, the manager.
 */
export class SwarmRun {
  readonly nodeId: string
  /** Resolves once a manager has this node's session. */
  readonly registered: Promise<void>
  /** Containers of this node that no task made, in networks of the swarm. */
  readonly attachments: ContainerAttachments
  readonly #env: Env
  readonly #host: Host
  readonly #directory: SwarmDirectory
  readonly #keys: KeyReadWriter
  readonly #remotes: Remotes
  readonly #managers: ManagerAccess
  readonly #agent: Agent
  readonly #gate: EngineProxy
  readonly #images: NodeImages
  readonly #renewer: CertificateRenewer
  readonly #stopping = new AbortController()
  readonly #onRegistered: () => void
  readonly #onUnsupported: RunOptions['onUnsupported']
  /** Until the manager has started once: a swarm is founded once. */
  #bootstrap: Bootstrap | undefined
  #state: SavedNodeState
  #managerRun: ManagerRun | undefined
  #membership: Promise<void> = Promise.resolve()
  #isEvicted = false
  #reachabilityAtMs = -reachabilityAgeMs
  /** The manager starts and stops as roles change. */
  readonly #roleChanges = new SerialQueue()

  private constructor(env: Env, host: Host, directory: SwarmDirectory, options: RunOptions) {
    this.#env = env
    this.#host = host
    this.#directory = directory
    this.#keys = options.keys
    this.#state = options.state
    this.nodeId = certificateIdentity(options.keys.certificate).nodeId
    this.#remotes = new Remotes(env, options.state.managers ?? [])
    this.#managers = new ManagerAccess(env, {
      nodeId: this.nodeId,
      keys: this.#keys,
      remotes: this.#remotes,
      own: () =>
        this.#managerRun && {
          address: this.#managerRun.ownAddress,
          advertiseAddr: this.#state.advertiseAddr,
        },
      onForeignRoot: (rootPem) => this.#trust(rootPem),
    })
    let onRegistered: () => void = () => undefined
    this.registered = new Promise((resolve) => (onRegistered = resolve))
    this.#onRegistered = onRegistered
    this.#onUnsupported = options.onUnsupported
    this.#bootstrap = options.bootstrap
    this.#agent = new Agent(env, {
      nodeId: this.nodeId,
      hostname: host.hostname,
      executor: host.executor,
      dbPath: directory.workerDatabase,
      network: addressedDataPath(host.network, options.state.dataPathAddr, options.interfaces),
      dial: (timeoutMs) => this.#managers.dialSession(timeoutMs),
      describe: (description) => ({ ...description, TLSInfo: tlsInfoOf(this.#keys) }),
      onSession: (session) => this.#onSession(session),
      onTunnel: (message) => void this.#openTunnel(message),
      onRemoved: (reason) => options.onRemoved(reason),
    })
    this.attachments = new ContainerAttachments(env, {
      executor: host.executor,
      engine: host.engine,
      managers: attachmentClient((name, args) =>
        this.#managers.call(name, args, { timeoutMs: attachTimeoutMs }),
      ),
    })
    void this.registered.then(() => this.attachments.sweep())
    this.#images = new NodeImages(env, host.engine)
    this.#gate = new EngineProxy(
      env,
      host.engine,
      (containerId) => this.#agent.taskOfContainer(containerId),
      host.examine,
      this.#images,
    )
    this.#renewer = new CertificateRenewer(env, {
      keys: this.#keys,
      request: (csrPem) => this.#requestCertificate(csrPem),
      onRenewed: () => this.#onRenewed(),
    })
    // The old key was on disk unencrypted, so it must be replaced.
    this.#keys.onLocked(() => {
      if (this.#managerRun !== undefined) this.#renewer.renewNow()
    })
  }

  /**
   * Brings all parts up. When one of them fails, those before it are stopped again.
   * @throws {SwarmError} when the cluster port is taken or the state is damaged.
   */
  static async start(
    env: Env,
    host: Host,
    directory: SwarmDirectory,
    options: RunOptions,
  ): Promise<SwarmRun> {
    const run = new SwarmRun(env, host, directory, options)
    directory.create()
    directory.writeState(run.#state)
    try {
      if (run.role === 'manager') await run.#startManager()
      // A swarm is founded whole; later the manager does not wait for the engine.
      await run.#agent.startInTime(options.bootstrap !== undefined)
    } catch (error) {
      await run.#stopManager()
      throw taskDatabaseFailure(directory.workerDatabase, error)
    }
    run.#renewer.start()
    return run
  }

  /** Why this node runs no tasks yet, though it takes part in its swarm. */
  get awaits(): string {
    return this.#agent.awaits
  }

  /** For the state dump. */
  get diagnosis(): Readonly<Record<string, object>> {
    return { agent: this.#agent.diagnosis, ...this.manager?.diagnosis }
  }

  /** Warnings about this node, for `docker info`. */
  get warnings(): readonly string[] {
    const { problem, warnings = [] } = this.#agent.dataPath ?? {}
    const isolated = `containers of this node do not reach those of other nodes: ${problem}`
    const ofNetwork = [...(problem === undefined ? [] : [isolated]), ...warnings]
    return [...(this.manager?.warnings ?? []), ...ofNetwork.map((text) => `WARNING: ${text}`)]
  }

  /** Of this node's certificate. Unix ms. */
  get validity(): { readonly issuedMs: number; readonly expiresMs: number } {
    const { notBeforeMs, notAfterMs } = this.#keys.certificate
    return { issuedMs: notBeforeMs, expiresMs: notAfterMs }
  }

  /** The role in the certificate. */
  get role(): NodeRole {
    return certificateIdentity(this.#keys.certificate).role
  }

  get state(): SavedNodeState {
    return this.#state
  }

  get keys(): KeyReadWriter {
    return this.#keys
  }

  get manager(): Manager | undefined {
    return this.#managerRun?.manager
  }

  /** Whether this manager is a member of raft. One that was just promoted has no log until the others take it in. */
  get isRaftMember(): boolean {
    return this.#managerRun?.replica.hasLog === true
  }

  /** Whether this node runs a manager that has no vote yet. */
  get awaitsVote(): boolean {
    return this.#managerRun?.replica.hasVote === false
  }

  /**
   * Everything needed to create another manager.
   * @throws {SwarmError} InvalidArgument without a key where one is needed.
   */
  async backup(key: Buffer | undefined): Promise<Backup> {
    const { createBackup } = await import('./manager-code.js')
    const run = this.#managerRun
    if (run === undefined) throw new SwarmError('Unavailable', noManagerText('active', this.role))
    const source = {
      directory: this.#directory,
      keys: this.#keys,
      state: this.#state,
      hostname: this.#host.hostname,
      copyDatabase: (path: string) => run.replica.copyDatabase(path),
    }
    return createBackup(this.#env, source, key)
  }

  /** @throws {SwarmError} Unavailable when the node cannot be reached, or this one is no manager. */
  connectToEngine(nodeId: string, purpose: string): Promise<Duplex> {
    const run = this.#managerRun
    if (run === undefined) throw new SwarmError('Unavailable', noManagerText('active', this.role))
    return run.tunnels.open(nodeId, purpose)
  }

  remoteManagers(): readonly RemoteManager[] {
    return this.#remotes.managers
  }

  /**
   * Lets this manager know which others can be reached: only the leader sees that. Reads wait for it, so a leader that
   * does not answer soon is not waited for.
   */
  async refreshReachability(): Promise<void> {
    const run = this.#managerRun
    const nowMs = this.#env.monotonicMs()
    if (run === undefined || run.leads || nowMs - this.#reachabilityAtMs < reachabilityAgeMs) return
    this.#reachabilityAtMs = nowMs
    try {
      await inTime(this.#env, reachabilityTimeoutMs, run.learnReachabilities())
    } catch (error) {
      this.#env.log.debug({ err: errorText(error) }, 'could not ask the leader which managers it can reach')
    }
  }

  /** A leader asks itself, and needs no valid certificate for that. */
  async #requestCertificate(csrPem: string): Promise<IssuedCertificate> {
    const run = this.#managerRun
    if (run?.leads === true) {
      return run.manager.caServer.issue({ csrPem }, certificateIdentity(this.#keys.certificate))
    }
    return readIssued(
      await this.#managers.call(certificateCall, { csrPem }, { timeoutMs: certificateTimeoutMs }),
    )
  }

  /** Stops only the manager. The agent continues with the other managers. */
  suspendManager(): Promise<void> {
    return this.#roleChanges.run(() => this.#stopManager())
  }

  /** Ends the run; containers go on. */
  async stop(scope?: StopScope): Promise<void> {
    this.#stopping.abort(new Error('this node stops'))
    this.attachments.stop()
    await this.#renewer.stop()
    await this.#agent.stop(scope)
    await this.#roleChanges.idle()
    await this.#stopManager()
  }

  /** Ends the run for good: the containers of the swarm's tasks go with it. A manager leaves raft first. */
  async leave(): Promise<void> {
    await this.attachments.leave()
    this.#stopping.abort(new Error('this node leaves'))
    await this.#renewer.stop()
    await this.#resign()
    await this.#agent.leave()
    await this.#roleChanges.idle()
    await this.#stopManager()
  }

  /** The others go on without it, if they can; who leaves by force leaves in any case. */
  async #resign(): Promise<void> {
    const { manager } = this
    if (manager === undefined || manager.members.list().every(({ nodeId }) => nodeId === this.nodeId)) return
    try {
      await leaveRaft(
        this.#env,
        () => manager.ready(),
        (name, timeoutMs) => this.#managers.call(name, {}, { timeoutMs }),
      )
    } catch (error) {
      this.#env.log.warn({ err: errorText(error) }, 'could not resign from raft; leaving the swarm anyway')
    }
  }

  // ---- The session

  #onSession({ node, managers, rootCaPem }: SessionMessage): void {
    if (this.#remotes.learn(managers))
      this.#saveState({ managers: this.#remotes.managers.map((m) => ({ ...m })) })
    this.#onRegistered()
    if (rootCaPem !== '' && rootCaPem !== this.#keys.credentials.rootPem) this.#trust(rootCaPem)
    this.#renewer.roleIs(node.role)
    if (node.certificateStatus === 'rotate') this.#renewer.renewNow()
  }

  /** Another root is trusted only if it also vouches for the certificate that this node has. */
  #trust(rootPem: string): void {
    const [leaf, ...intermediates] = parseCertificates(this.#keys.credentials.certificatePem)
    try {
      verifyChain(leaf, { roots: parseCertificates(rootPem), intermediates, nowMs: this.#env.nowMs() })
    } catch (error) {
      this.#env.log.warn(
        { err: errorText(error) },
        'the managers sent a root CA that this node does not trust',
      )
      return
    }
    this.#keys
      .saveRoot(rootPem)
      .then(() => {
        this.#managerRun?.useCredentials(this.#keys)
        this.#agent.redescribe()
      })
      .catch((error: unknown) =>
        this.#env.log.error({ err: errorText(error) }, 'could not save the new root CA'),
      )
  }

  /** Lets a manager talk to this node's engine. The manager has its own timeout for the tunnel. */
  async #openTunnel({ tunnelId, addr, purpose }: TunnelMessage): Promise<void> {
    const address = parseHostPort(addr, defaultClusterPort)
    if (address === undefined) return
    if (purpose !== '')
      this.#env.log.info({ manager: addr, purpose }, 'a manager opens a tunnel to the engine')
    try {
      const socket = await this.#managers.open(address, tunnelPath, tunnelTimeoutMs)
      serveTunnel(socket, tunnelId, this.#gate)
    } catch (error) {
      this.#env.log.warn({ manager: addr, err: errorText(error) }, 'could not open the tunnel to the manager')
    }
  }

  // ---- Role and certificate

  async #onRenewed(): Promise<void> {
    this.#managerRun?.useCredentials(this.#keys)
    this.#agent.redescribe()
    await this.#roleChanges.run(() => this.#takeUpRole())
  }

  /** Makes this node what its certificate says. One attempt that failed does not keep the next from doing it. */
  async #takeUpRole(): Promise<void> {
    if (this.role === 'worker') {
      const wasManager = this.#managerRun !== undefined || this.#state.raftMemberId !== undefined
      if (wasManager) await this.#becomeWorker()
    } else if (this.#isEvicted) await this.#startAnew()
    else if (this.#managerRun === undefined) await this.#becomeManager()
  }

  /** Retries, because the cause (such as a port in use) may be temporary. */
  async #becomeManager(): Promise<void> {
    for (let delayMs = firstRestartDelayMs; this.role === 'manager' && this.#managerRun === undefined;) {
      try {
        await this.#startManager()
        return
      } catch (error) {
        this.#env.log.error({ err: errorText(error), delayMs }, 'the manager could not start; retrying')
      }
      const isStopped = await sleep(this.#env, delayMs, this.#stopping.signal).then(
        () => false,
        () => true,
      )
      if (isStopped) return
      delayMs = Math.min(2 * delayMs, maxRestartDelayMs)
    }
  }

  async #becomeWorker(): Promise<void> {
    await this.#stopManager()
    this.#directory.removeManagerFiles()
    await this.#keys.dropDataKeys()
    const { raftMemberId: _gone, ...state } = this.#state
    this.#directory.writeState(state)
    this.#state = state
    this.#isEvicted = false
    this.#env.log.info({ node: this.nodeId }, 'this node is a worker now')
  }

  async #startManager(): Promise<void> {
    const code = await import('./manager-code.js')
    this.#directory.create()
    if (this.#keys.dataKey === undefined) await this.#keys.createDataKey(this.#env)
    const bootstrap = this.#bootstrap
    if (this.#state.raftMemberId === undefined) await this.#becomeNewMember()
    const { raftMemberId } = this.#state
    this.#managerRun = await code.ManagerRun.start(this.#env, this.#directory, {
      keys: this.#keys,
      identity: certificateIdentity(this.#keys.certificate),
      state: this.#state,
      findLocalNetwork: this.#host.findLocalNetwork,
      images: this.#images,
      onRemoved: () => this.#onEvicted(raftMemberId),
      onUnsupported: this.#onUnsupported,
      isAgentAlive: () => this.#agent.isAtWork,
      ...(bootstrap !== undefined && { bootstrap }),
    })
    this.#bootstrap = undefined
    const { newCluster, ...state } = this.#managerRun.state
    this.#state = state
    // It is one by now, and must not be made one again: others may join.
    if (newCluster === true) this.#directory.writeState(state)
    const self = { nodeId: this.nodeId, addr: this.#state.advertiseAddr }
    const others = this.#remotes.managers.filter(({ nodeId }) => nodeId !== this.nodeId)
    this.#remotes.learn([...others, self])
    this.#membership = bootstrap === undefined ? this.#becomeMember(this.#managerRun) : Promise.resolve()
  }

  /** The others learn of this manager, or of its new address; in the background, since it may take long. */
  async #becomeMember(run: ManagerRun): Promise<void> {
    const { raftMemberId, advertiseAddr } = this.#state
    const ended = anySignal([this.#stopping.signal, run.stopped]).signal
    const response = await joinRaft(
      this.#env,
      {
        memberId: raftMemberId ?? '',
        addr: advertiseAddr,
        isMember: () => run.isMemberAt(advertiseAddr),
        firstDelayMs: run.replica.hasLog ? logReadMs : 0,
        callManagers: (name, args) => this.#managers.call(name, args, { othersOnly: !run.leads }),
      },
      ended,
    )
    if (response === 'removed') this.#onEvicted(raftMemberId)
    else if (response !== 'stopped' && response.addr !== advertiseAddr)
      this.#saveState({ advertiseAddr: response.addr })
  }

  /**
   * Raft has this node's member no more. Either the node is to be a worker, which its next certificate says;
   * or its log is of no use, and it joins again as another member.
   */
  #onEvicted(raftMemberId: string | undefined): void {
    // Messages about a former member must not end its successor.
    if (raftMemberId !== this.#state.raftMemberId) return
    if (this.#isEvicted || this.#stopping.signal.aborted) return
    this.#isEvicted = true
    this.#env.log.warn(
      { node: this.nodeId },
      'this manager was removed from the raft cluster; renewing its certificate',
    )
    this.#renewer.renewNow()
  }

  async #startAnew(): Promise<void> {
    await this.#stopManager()
    this.#directory.removeManagerFiles()
    await this.#becomeNewMember()
    this.#isEvicted = false
    await this.#becomeManager()
  }

  /** Takes a new member ID for raft, with an empty log. */
  async #becomeNewMember(): Promise<void> {
    const { Replica } = await import('./manager-code.js')
    await Replica.create(this.#env, this.#directory, this.#keys)
    this.#saveState({ raftMemberId: newId(this.#env) })
  }

  async #stopManager(): Promise<void> {
    const run = this.#managerRun
    this.#managerRun = undefined
    await run?.stop()
    await this.#membership
  }

  #saveState(patch: Partial<SavedNodeState>): void {
    this.#state = { ...this.#state, ...patch }
    this.#directory.writeState(this.#state)
  }
}

/** The trusted root and the issuer of the certificate, as the node shows them. */
function tlsInfoOf({ credentials: { certificatePem, rootPem } }: KeyReadWriter) {
  return tlsInfo(rootPem, issuerOf(certificatePem, rootPem))
}
