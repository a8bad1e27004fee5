import type { WebSocket } from 'ws'
import { Agent, EngineProxy, simulatedNetwork } from '../../worker/agent/index.js'
import {
  clientTlsOptions,
  issuerOf,
  parseCertificate,
  parseCertificates,
  renewalDelayMs,
  tlsInfo,
  verifyChain,
} from '../../ca/index.js'
import { SimulatedEngine } from '../../worker/engine/sim/engine.js'
import { SimWorld } from '../../worker/engine/sim/world.js'
import type { Env } from '../../env/env.js'
import { SimExecutor } from '../../worker/executor/sim/executor.js'
import { errorText } from '../../model/errors.js'
import { openSocket } from '../../node/cluster-port/open-socket.js'
import { Remotes } from '../../node/remotes.js'
import { dialSession } from '../../node/session-dial.js'
import { serveTunnel, tunnelPath, tunnelTimeoutMs } from '../../node/tunnels.js'
import { NodeImages } from '../../worker/transfer/index.js'
import {
  webSocketConnection,
  type Connection,
  type SessionMessage,
  type TunnelMessage,
} from '../../wire/index.js'
import type { NodePresence } from './chaos.js'
import { renew, type JoinedWorker } from './cluster-access.js'
import type { DialLimiter } from './dial-limiter.js'
import { MemoryTasks } from './memory-tasks.js'

/** What every node of a crowd offers. */
export interface SimNodeShape {
  readonly cpus: number
  readonly memoryBytes: number
  /** Engine labels, `key=value`. */
  readonly labels: readonly string[]
  /** Makes real nodes put the node into their kernel, under this address. For benchmarks. */
  readonly dataPathAddrOf?: (name: string) => string
}

const renewalRetryMs = 60_000
/** A timer holds 24 days at most. */
const maxTimerMs = 24 * 60 * 60 * 1000

/** A worker of a swarm whose machine is simulated: the agent, the certificate and the session are real. */
export class SimNode {
  readonly name: string
  readonly #env: Env
  readonly #shape: SimNodeShape
  readonly #remotes: Remotes
  readonly #gate: DialLimiter
  readonly #tasks = new MemoryTasks()
  readonly #onRegistered: () => void
  /** Resolves once a manager has this node's session. */
  readonly registered: Promise<void>
  #member: JoinedWorker
  #world: SimWorld
  #agent: Agent
  #socket: WebSocket | undefined
  /** Made on first use: most of a thousand nodes never get a tunnel. */
  #engineProxy: EngineProxy | undefined
  #presence: NodePresence = 'up'
  #isRemoved = false
  #isEnded = false
  #isRenewing = false
  #cancelRenewal: () => void = () => undefined

  /** @param gate that all nodes of this process share. */
  constructor(env: Env, name: string, shape: SimNodeShape, member: JoinedWorker, gate: DialLimiter) {
    this.#gate = gate
    this.name = name
    this.#env = { ...env, log: env.log.child({ node: name }) }
    this.#shape = shape
    this.#member = member
    this.#remotes = new Remotes(env, member.managers)
    let onRegistered: () => void = () => undefined
    this.registered = new Promise((resolve) => (onRegistered = resolve))
    this.#onRegistered = onRegistered
    this.#world = this.#newWorld()
    this.#agent = this.#newAgent()
  }

  get presence(): NodePresence {
    return this.#presence
  }

  async start(): Promise<void> {
    await this.#agent.start()
    this.#renewLater()
  }

  /** The machine is gone without a word, and its containers with it. */
  async crash(): Promise<void> {
    if (this.#presence === 'crashed') return
    this.#goOffline('crashed')
    // Its session is cut, so that this tells nobody.
    await this.#agent.stop()
    this.#emptyWorld()
  }

  /** The network is gone; containers go on. */
  disconnect(): void {
    if (this.#presence === 'up') this.#goOffline('disconnected')
  }

  /** The network is back, or the machine, which has its certificate and its list of tasks on disk. */
  async return(): Promise<void> {
    const before = this.#presence
    this.#presence = 'up'
    if (before !== 'crashed' || this.#isRemoved) return
    this.#world = this.#newWorld()
    this.#engineProxy = undefined
    this.#agent = this.#newAgent()
    await this.#agent.start()
  }

  /** Leaves the swarm in order. */
  async leave(): Promise<void> {
    this.#isEnded = true
    this.#cancelRenewal()
    await this.#agent.leave()
    this.#socket?.terminate()
    this.#emptyWorld()
  }

  #goOffline(presence: NodePresence): void {
    this.#presence = presence
    this.#socket?.terminate()
    this.#socket = undefined
  }

  /** Timers of containers must not go on. */
  #emptyWorld(): void {
    for (const container of this.#world.containers())
      this.#world.remove(container, { force: true, volumes: true })
  }

  #newWorld(): SimWorld {
    return new SimWorld(this.#env, { hostname: this.name, ...this.#shape, eventLimit: 0 })
  }

  #newAgent(): Agent {
    const addr = this.#shape.dataPathAddrOf?.(this.name)
    return new Agent(this.#env, {
      nodeId: this.#member.nodeId,
      hostname: this.name,
      executor: new SimExecutor(this.#world),
      dbPath: '',
      storage: this.#tasks,
      network: { ...simulatedNetwork, ...(addr !== undefined && { description: { addr } }) },
      dial: (timeoutMs) => this.#gate.pass(() => this.#dial(timeoutMs)),
      describe: (description) => {
        const { certificatePem, rootPem } = this.#member.credentials
        return { ...description, TLSInfo: tlsInfo(rootPem, issuerOf(certificatePem, rootPem)) }
      },
      onSession: (session) => this.#onSession(session),
      onTunnel: (message) => void this.#openTunnel(message),
      onRemoved: (reason) => this.#onRemoved(reason),
    })
  }

  async #openTunnel({ tunnelId, addr }: TunnelMessage): Promise<void> {
    try {
      const tls = clientTlsOptions(this.#member.credentials)
      const socket = await openSocket(`wss://${addr}${tunnelPath}`, { tls, timeoutMs: tunnelTimeoutMs })
      serveTunnel(socket, tunnelId, (this.#engineProxy ??= this.#newEngineProxy()))
    } catch (error) {
      this.#env.log.warn({ manager: addr, err: errorText(error) }, 'could not open the tunnel to the manager')
    }
  }

  #newEngineProxy(): EngineProxy {
    const engine = new SimulatedEngine(this.#env, this.#world)
    const taskOf = (containerId: string) => this.#agent.taskOfContainer(containerId)
    return new EngineProxy(
      this.#env,
      engine,
      taskOf,
      () => Promise.resolve([]),
      new NodeImages(this.#env, engine),
    )
  }

  #onSession({ managers, node, rootCaPem }: SessionMessage): void {
    this.#remotes.learn(managers)
    this.#onRegistered()
    if (rootCaPem !== '' && rootCaPem !== this.#member.credentials.rootPem) this.#trust(rootCaPem)
    if (node.certificateStatus === 'rotate') void this.#renew()
    if (node.role === 'manager') {
      this.#env.log.warn({}, 'a simulated node cannot become a manager')
    }
  }

  /** Another root is trusted only if it also vouches for the certificate that this node has. */
  #trust(rootPem: string): void {
    const { credentials } = this.#member
    const [leaf, ...intermediates] = parseCertificates(credentials.certificatePem)
    try {
      verifyChain(leaf, { roots: parseCertificates(rootPem), intermediates, nowMs: this.#env.nowMs() })
    } catch (error) {
      this.#env.log.warn(
        { err: errorText(error) },
        'the managers sent a root CA that this node does not trust',
      )
      return
    }
    this.#member = { ...this.#member, credentials: { ...credentials, rootPem } }
    this.#agent.redescribe()
  }

  #onRemoved(reason: string): void {
    this.#env.log.warn({ reason }, 'the managers removed this node')
    this.#isRemoved = true
    this.#agent.stop().then(
      () => this.#emptyWorld(),
      (error: unknown) => this.#env.log.error({ err: errorText(error) }, 'the agent did not stop cleanly'),
    )
  }

  async #dial(timeoutMs: number): Promise<Connection> {
    const address = this.#presence === 'up' ? this.#remotes.pick() : undefined
    if (address === undefined) throw new Error('no manager is known')
    const socket = await dialSession(this.#remotes, this.#member.credentials, address, { timeoutMs })
    // It may have crashed meanwhile.
    if (!this.#isUp) {
      socket.terminate()
      throw new Error('the network is gone')
    }
    this.#socket = socket
    return webSocketConnection(socket)
  }

  /** For what may have changed while it was waited for. */
  get #isUp(): boolean {
    return this.#presence === 'up'
  }

  #renewLater(
    delayMs = renewalDelayMs(this.#env, parseCertificate(this.#member.credentials.certificatePem)),
  ) {
    this.#cancelRenewal()
    if (this.#isEnded) return
    this.#cancelRenewal = this.#env.after(Math.min(delayMs, maxTimerMs), () => {
      if (delayMs > maxTimerMs) this.#renewLater(delayMs - maxTimerMs)
      else void this.#renew()
    })
  }

  async #renew(): Promise<void> {
    if (this.#isRenewing) return
    this.#isRenewing = true
    try {
      const manager = this.#presence === 'up' ? this.#remotes.pick() : undefined
      if (manager === undefined) throw new Error('no manager is known')
      this.#member = await renew(this.#env, manager, this.#member)
      this.#agent.redescribe()
      this.#renewLater()
    } catch (error) {
      this.#env.log.warn({ err: errorText(error) }, 'could not renew the certificate; retrying')
      this.#renewLater(renewalRetryMs)
    } finally {
      this.#isRenewing = false
    }
  }
}
