// A model of one replica's container: PostgreSQL under the supervisor of `features/standby/worker`.
import type { DatabaseOrder, DatabaseReport } from '../../../src/features/standby/calls.js'
import type { Dice } from '../../lib/fakes/dice.js'

export const stepMs = 100
/** Both ends of a replication connection notice its loss after this many steps. */
const timeoutSteps = 40
const fenceSteps = 200

export interface DatabaseEvents {
  /** The commit at this position of the log has returned to its client. */
  onAcknowledge(database: Database, position: number): void
  onPromote(database: Database): void
}

/** What lasts only as long as one start of the server. */
interface Server {
  phase: 'starting' | 'primary' | 'standby' | 'stopping'
  readonly password: string
  /** Whether commits wait. It follows the order late, as PostgreSQL's checkpointer does. */
  waits: boolean
  /** The log's length up to which no client waits any more. */
  answered: number
  /** The length of the standby's log, as last heard. */
  confirmed: number
  silentSteps: number
  proof?: { readonly epoch: number; readonly length: number }
}

export class Database {
  /** The IDs of the commits on disk. */
  log: number[] = []
  files: DatabaseReport['files'] = 'empty'
  /** Grows with each promotion in the log's history. */
  timeline = 0
  readonly #dice: Dice
  readonly #events: DatabaseEvents
  /** Undefined while no container runs. */
  #boot: string | undefined
  #order: DatabaseOrder | undefined
  #upstreamPassword: string | undefined
  #provenEpoch = 0
  #reign: DatabaseReport['reign']
  #server: Server | undefined

  constructor(dice: Dice, events: DatabaseEvents) {
    this.#dice = dice
    this.#events = events
  }

  get runs(): boolean {
    return this.#boot !== undefined
  }

  get report(): DatabaseReport | undefined {
    if (this.#boot === undefined) return undefined
    const { phase, password = '', silentSteps = Infinity } = this.#server ?? {}
    return {
      boot: this.#boot,
      ...(this.#order && { order: this.#order }),
      files: this.files,
      server: phase ?? 'waiting',
      isStreaming: silentSteps < timeoutSteps,
      provenEpoch: this.#provenEpoch,
      isSyncOverridden: false,
      settings: '0',
      ...(this.#reign && { reign: this.#reign }),
      ...(phase === 'primary' && { heartbeat: silentSteps < timeoutSteps ? 'replayed' : 'written' }),
      ...(phase === 'primary' && { login: { port: 5432, password, major: 18 } }),
    }
  }

  start(): void {
    this.kill()
    this.#boot = this.#newToken()
  }

  kill(): void {
    this.#boot = this.#order = this.#server = this.#upstreamPassword = undefined
    this.#provenEpoch = 0
  }

  stop(): void {
    if (this.#server === undefined) this.kill()
    else this.#server.phase = 'stopping'
  }

  takeOrder(boot: string, order: DatabaseOrder): void {
    if (boot === this.#boot && order.epoch >= (this.#order?.epoch ?? 0)) this.#order = order
  }

  /** Lets a client commit, which it can on any primary that runs. */
  write(id: number): void {
    if (this.#server?.phase === 'primary') this.log.push(id)
  }

  /** @param peer the other replica, unless the network is cut. */
  step(peer: Database | undefined): void {
    const server = this.#server
    if (server !== undefined) server.silentSteps++
    if (server?.phase === 'stopping') {
      if (this.#dice.chance(0.3)) this.kill()
      return
    }
    if (server?.phase === 'primary') this.#answerClients(server)
    if (server?.phase === 'standby' && peer !== undefined) this.#stream(server, peer)
    // The supervisor is often busy or slow.
    if (this.#order === undefined || this.#dice.chance(0.5)) return
    if (this.#order.role === 'standby') this.#beStandby(this.#order, peer)
    else this.#bePrimary(this.#order)
  }

  #answerClients(server: Server): void {
    const end = server.waits ? server.confirmed : this.log.length
    while (server.answered < end) this.#events.onAcknowledge(this, server.answered++)
  }

  #findUpstream(peer: Database | undefined): Server | undefined {
    const upstream = peer && peer.#server
    return upstream?.phase === 'primary' && upstream.password === this.#upstreamPassword
      ? upstream
      : undefined
  }

  #isPrefixOf({ log }: Database): boolean {
    return this.log.at(-1) === log[this.log.length - 1]
  }

  #stream(server: Server, peer: Database): void {
    const upstream = this.#findUpstream(peer)
    if (upstream === undefined || !this.#isPrefixOf(peer)) return
    this.log.push(...peer.log.slice(this.log.length, this.log.length + this.#dice.below(4)))
    this.timeline = peer.timeline
    upstream.confirmed = this.log.length
    upstream.silentSteps = server.silentSteps = 0
  }

  #bePrimary({ epoch, role, sync, pairedAtMs }: DatabaseOrder): void {
    this.#upstreamPassword = undefined
    if (this.files === 'empty' && role === 'create') this.files = 'primary'
    if (this.files !== 'primary' && (this.files !== 'standby' || role !== 'promote')) return
    const server = this.#server
    if (server === undefined) return this.#startServer(sync !== 'off')
    if (server.phase !== 'primary') this.#reign = { pairedAtMs, epoch }
    if (this.files === 'standby') {
      this.files = 'primary'
      this.timeline++
      this.#events.onPromote(this)
    }
    if (server.phase !== 'primary')
      Object.assign(server, {
        phase: 'primary',
        answered: this.log.length,
        confirmed: 0,
        silentSteps: timeoutSteps,
      })
    if (this.#dice.chance(0.3)) server.waits = sync !== 'off'

    if (sync === 'starting' && server.waits && server.proof?.epoch !== epoch)
      server.proof = { epoch, length: this.log.length }
    if (server.proof && server.silentSteps < timeoutSteps && server.confirmed >= server.proof.length)
      this.#provenEpoch = server.proof.epoch
    if (sync !== 'off' && server.silentSteps > timeoutSteps + fenceSteps) this.start()
  }

  #beStandby({ sync, upstream }: DatabaseOrder, peer: Database | undefined): void {
    this.#upstreamPassword = upstream?.password ?? this.#upstreamPassword
    if (this.files !== 'standby') {
      this.#server = undefined
      if (sync !== 'off' || peer === undefined || !this.#findUpstream(peer) || this.#dice.chance(0.8)) return
      if (!this.#isPrefixOf(peer)) this.log = peer.log.slice(0, this.#dice.below(peer.log.length + 1))
      this.files = 'standby'
    }
    if (this.#server === undefined) this.#startServer(false)
    else this.#server.phase = 'standby'
  }

  #startServer(waits: boolean): void {
    const password = this.#newToken()
    this.#server = {
      phase: 'starting',
      password,
      waits,
      answered: 0,
      confirmed: 0,
      silentSteps: timeoutSteps,
    }
  }

  #newToken(): string {
    return String(this.#dice.below(2 ** 32)).padStart(32, '0')
  }
}
