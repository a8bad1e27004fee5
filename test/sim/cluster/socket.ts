import type { X509Certificate } from 'node:crypto'
import { Duplex } from 'node:stream'
import type { Handshake } from './handshake.js'
import type { Life, World } from './world.js'

/** The state of the links between the hosts. */
export interface Links {
  reaches(from: string, to: string): boolean
  latencyMs(from: string, to: string): number
}

const firstRetransmitMs = 200
const maxRetransmitMs = 30_000
/** Node.js sends ten keep-alive probes, one each second. */
const probesMs = 10_000

export const systemError = (code: string): Error => Object.assign(new Error(code), { code })

/**
 * One end of a TCP connection with TLS, with the methods that `node:http`, `ws` and Skep use. Bytes arrive in order.
 * While the link is cut, the sender retransmits with growing pauses, as Linux does.
 */
export class SimulatedSocket extends Duplex {
  readonly localAddress: string
  readonly remoteAddress: string
  remotePort = 0
  authorized = false
  authorizationError: string | undefined
  readonly #world: World
  readonly #links: Links
  readonly #life: Life
  #peer: SimulatedSocket | undefined
  #chain: readonly X509Certificate[] = []
  /** `null` ends the stream. */
  #unsent: (Buffer | null)[] = []
  #isSending = false
  #hasEnded = false
  #idleTimeoutMs = 0
  #cancelIdle: () => void = () => undefined
  #hasKeepAlive = false

  constructor(
    world: World,
    links: Links,
    life: Life,
    [local, remote]: readonly [string, string],
    allowHalfOpen: boolean,
  ) {
    super({ allowHalfOpen })
    this.#world = world
    this.#links = links
    this.#life = life
    this.localAddress = local
    this.remoteAddress = remote
  }

  /** Completes the handshake, and sends what was written before. */
  establish(peer: SimulatedSocket, { chain, error }: Handshake): void {
    this.#peer = peer
    this.#chain = chain
    this.authorized = error === undefined
    this.authorizationError = error
    this.#send()
  }

  /** The process has ended. The kernel closes the connection, unless the machine has lost power too. */
  abandon(hasPower: boolean): void {
    if (hasPower) this.#end()
    else this.#unsent = []
  }

  getPeerX509Certificate(): X509Certificate | undefined {
    return this.#chain[0]
  }

  getPeerCertificate(): object {
    return this.#chain.reduceRight((issuerCertificate, { raw }) => ({ raw, issuerCertificate }), {})
  }

  setTimeout(timeoutMs: number): this {
    this.#idleTimeoutMs = timeoutMs
    this.#noteActivity()
    return this
  }

  setKeepAlive(isOn: boolean, delayMs: number): this {
    if (isOn && !this.#hasKeepAlive) this.#probe(delayMs, 0)
    this.#hasKeepAlive ||= isOn
    return this
  }

  setNoDelay(): this {
    return this
  }

  ref(): this {
    return this
  }

  unref(): this {
    return this
  }

  override _read(): void {
    // The other end pushes.
  }

  override _write(chunk: Buffer, _encoding: string, done: () => void): void {
    if (this.#life.isAlive) this.#unsent.push(Buffer.from(chunk))
    this.#noteActivity()
    this.#send()
    done()
  }

  override _final(done: () => void): void {
    if (this.#life.isAlive) this.#end()
    done()
  }

  override _destroy(error: Error | null, done: (error: Error | null) => void): void {
    this.#cancelIdle()
    if (this.#life.isAlive) this.#end()
    done(error)
  }

  get #isOpen(): boolean {
    return this.#life.isAlive && !this.destroyed
  }

  #end(): void {
    if (!this.#hasEnded) this.#unsent.push(null)
    this.#hasEnded = true
    this.#send()
  }

  #send(retransmitMs = firstRetransmitMs): void {
    const peer = this.#peer
    if (peer === undefined || this.#isSending || this.#unsent.length === 0) return
    const [from, to] = [this.localAddress, this.remoteAddress]
    const isCut = !this.#links.reaches(from, to)
    this.#isSending = true
    this.#world.clock.after(isCut ? retransmitMs : this.#links.latencyMs(from, to), () => {
      this.#isSending = false
      if (isCut || !this.#links.reaches(from, to)) this.#send(Math.min(2 * retransmitMs, maxRetransmitMs))
      else if (peer.#isOpen && peer.#life.isSuspended === true)
        this.#world.clock.after(firstRetransmitMs, () => this.#send())
      else if (peer.#isOpen) peer.#receive(this.#unsent.splice(0))
      else if (!this.#links.reaches(to, from)) this.#unsent = []
      else this.#reset()
    })
  }

  #receive(segments: readonly (Buffer | null)[]): void {
    this.#noteActivity()
    const bytes = Buffer.concat(segments.flatMap((segment) => segment ?? []))
    if (bytes.length > 0) this.push(bytes)
    if (segments.includes(null)) this.push(null)
  }

  /** The other machine no longer knows the connection. Data that it had sent before still arrives first. */
  #reset(code = 'ECONNRESET'): void {
    this.#unsent = []
    const isDraining = this.#peer !== undefined && this.#peer.#unsent.length > 0 && code === 'ECONNRESET'
    if (this.#isOpen && !isDraining) this.destroy(systemError(code))
  }

  /** The kernel probes only a connection without unacknowledged data. */
  #probe(delayMs: number, silentMs: number): void {
    this.#life.after(delayMs, () => {
      if (!this.#isOpen) return
      const [from, to] = [this.localAddress, this.remoteAddress]
      const hasReply = this.#links.reaches(from, to) && this.#links.reaches(to, from)
      if (hasReply && this.#peer !== undefined && !this.#peer.#isOpen) this.#reset()
      if (hasReply || this.#unsent.length > 0) this.#probe(delayMs, 0)
      else if (silentMs >= probesMs) this.#reset('ETIMEDOUT')
      else this.#probe(delayMs, silentMs + delayMs)
    })
  }

  #noteActivity(): void {
    this.#cancelIdle()
    if (this.#idleTimeoutMs > 0)
      this.#cancelIdle = this.#life.after(this.#idleTimeoutMs, () => this.emit('timeout'))
  }
}
