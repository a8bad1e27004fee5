import {
  certificateIdentity,
  createCsr,
  generateKey,
  renewalDelayMs,
  type KeyReadWriter,
  type NodeRole,
} from '../../ca/index.js'
import { backoffMs } from '../../env/backoff.js'
import type { Env } from '../../env/env.js'
import type { IssuedCertificate } from '../../wire/calls/manager-calls.js'
import { checkIssued } from './certificates.js'

/** Behaviour: moby/swarmkit ca/config.go, renewal backoff: uniform in [0, 5 s + 5 s * 2^(n-1)), at most 1 h. */
const renewalBackoff = { firstMs: 5000, maxMs: 3600_000 - 5000 }
/** Interval at which the renewer checks whether the wall clock has jumped forward. */
const clockCheckMs = 60 * 60 * 1000

export interface RenewerOptions {
  readonly keys: Pick<KeyReadWriter, 'certificate' | 'credentials' | 'saveCertificate' | 'setUnlockKey'>
  /** Requests a new certificate from any manager. */
  readonly request: (csrPem: string) => Promise<IssuedCertificate>
  /** Called once the new certificate is on disk. Resolves when the node has switched to it. */
  readonly onRenewed: () => Promise<void>
}

/** Renews this node's certificate at a random time before it expires, and whenever the node's role changes. */
export class CertificateRenewer {
  readonly #env: Env
  readonly #options: RenewerOptions
  #cancelTimer: () => void = () => undefined
  #running: Promise<void> | undefined
  #failures = 0
  #desiredRole: NodeRole | undefined
  #isForced = false
  #isStopped = false

  constructor(env: Env, options: RenewerOptions) {
    this.#env = env
    this.#options = options
  }

  start(): void {
    this.#schedule()
  }

  async stop(): Promise<void> {
    this.#isStopped = true
    this.#cancelTimer()
    await this.#running
  }

  /** Records the role that managers assigned to this node. Renews at once if it differs from the certificate's role. */
  roleIs(role: NodeRole): void {
    if (this.#desiredRole === role) return
    this.#desiredRole = role
    if (role !== this.#role()) this.renewNow()
  }

  /** Renews the certificate immediately, for example during a root CA rotation. */
  renewNow(): void {
    this.#isForced = true
    this.#failures = 0
    if (this.#running === undefined) this.#after(0)
  }

  #role(): NodeRole {
    return certificateIdentity(this.#options.keys.certificate).role
  }

  #schedule(): void {
    if (this.#failures > 0) {
      this.#after(this.#env.randomInt(renewalBackoff.firstMs + backoffMs(renewalBackoff, this.#failures)))
    } else {
      this.#after(this.#isForced ? 0 : renewalDelayMs(this.#env, this.#options.keys.certificate))
    }
  }

  #after(delayMs: number): void {
    this.#cancelTimer()
    if (this.#isStopped) return
    const wallMs = this.#env.nowMs() + clockCheckMs
    this.#cancelTimer = this.#env.after(Math.min(delayMs, clockCheckMs), () => {
      // Certificates expire by wall-clock time, so renew sooner if the clock has jumped forward. Ignore backward jumps.
      const aheadMs = Math.max(0, this.#env.nowMs() - wallMs)
      const leftMs = delayMs - clockCheckMs - aheadMs
      if (leftMs > 0) this.#after(leftMs)
      else this.#running = this.#run().finally(() => this.#schedule())
    })
  }

  async #run(): Promise<void> {
    this.#isForced = false
    try {
      await this.#renew()
      const hasWrongRole = this.#desiredRole !== undefined && this.#desiredRole !== this.#role()
      this.#failures = hasWrongRole ? this.#failures + 1 : 0
    } catch (error) {
      this.#failures++
      this.#env.log.warn({ err: error }, 'could not renew the certificate; retrying')
    } finally {
      this.#running = undefined
    }
  }

  async #renew(): Promise<void> {
    const { keys, request, onRenewed } = this.#options
    const key = generateKey(this.#env)
    const issued = await request(createCsr(key))
    if (this.#isStopped) return
    checkIssued(this.#env, issued, key, keys.credentials.rootPem)
    if (issued.unlockKeyVersion !== undefined) {
      const unlockKey = issued.unlockKey === undefined ? undefined : Buffer.from(issued.unlockKey, 'base64')
      await keys.setUnlockKey(unlockKey, issued.unlockKeyVersion)
    }
    await keys.saveCertificate(key, issued.certificatePem)
    this.#env.log.info({ role: this.#role() }, 'this node has a new certificate')
    await onRenewed()
  }
}
