import { CloseCode, type Connection } from '../../../src/wire/index.js'

/** Controls how an in-memory link delivers messages. */
export interface LinkOptions {
  /** Schedules `deliver`. It must not drop or reorder messages, because a real connection would break instead. */
  readonly later?: (deliver: () => void) => void
  /** Selects messages to drop while the connection stays open, to simulate a faulty peer. */
  readonly loses?: (data: string | Uint8Array) => boolean
}

/** Two ends of a connection within this process. */
export class MemoryLink {
  readonly ends: readonly [MemoryConnection, MemoryConnection]
  readonly #later: (deliver: () => void) => void
  readonly loses: (data: string | Uint8Array) => boolean

  constructor(options: LinkOptions = {}) {
    this.#later = options.later ?? queueMicrotask
    this.loses = options.loses ?? (() => false)
    const a = new MemoryConnection(this)
    const b = new MemoryConnection(this)
    a.peer = b
    b.peer = a
    this.ends = [a, b]
  }

  later(deliver: () => void): void {
    this.#later(deliver)
  }

  /** Breaks the connection at both ends. Messages in flight are lost. */
  cut(): void {
    for (const end of this.ends) end.ended(CloseCode.Broken, 'cut')
  }

  /** Silently stops all delivery, without notifying either end. */
  freeze(): void {
    for (const end of this.ends) end.isFrozen = true
  }
}

export class MemoryConnection implements Connection {
  readonly #link: MemoryLink
  peer: MemoryConnection | undefined
  isFrozen = false
  /** Tests set this to simulate unsent data. */
  bufferedAmount = 0
  /** Everything that this end has sent, decoded if it is JSON. */
  readonly sent: unknown[] = []
  closed: { readonly code: number; readonly reason: string } | undefined
  #early: (string | Buffer)[] = []
  #onMessage: ((data: string | Buffer) => void) | undefined
  #onClose: ((code: number, reason: string) => void) | undefined

  constructor(link: MemoryLink) {
    this.#link = link
  }

  send(data: string | Uint8Array): void {
    if (this.closed !== undefined) return
    this.sent.push(typeof data === 'string' ? (JSON.parse(data) as unknown) : data)
    if (this.#link.loses(data)) return
    const copy = typeof data === 'string' ? data : Buffer.from(data)
    this.#link.later(() => this.peer?.arrive(copy))
  }

  close(code: number, reason: string): void {
    if (this.closed !== undefined) return
    this.ended(code, reason)
    this.#link.later(() => {
      if (this.isFrozen) return
      this.peer?.ended(code, reason)
    })
  }

  onMessage(listener: (data: string | Buffer) => void): void {
    this.#onMessage = listener
    for (const data of this.#early.splice(0)) listener(data)
  }

  onClose(listener: (code: number, reason: string) => void): void {
    this.#onClose = listener
    if (this.closed !== undefined) listener(this.closed.code, this.closed.reason)
  }

  arrive(data: string | Buffer): void {
    if (this.closed !== undefined || this.isFrozen) return
    if (this.#onMessage === undefined) this.#early.push(data)
    else this.#onMessage(data)
  }

  ended(code: number, reason: string): void {
    if (this.closed !== undefined) return
    this.closed = { code, reason }
    this.#onClose?.(code, reason)
  }
}
