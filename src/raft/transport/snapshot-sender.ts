import type { Env } from '../../env/env.js'
import { asError } from '../../env/as-error.js'
import type { MessageOf } from '../core/index.js'
import { PeerClose, type PeerConnection } from './connection.js'
import {
  helloFrame,
  readFrame,
  snapshotEndFrame,
  snapshotHeadFrame,
  snapshotPieceFrame,
  type Hello,
} from './frames.js'

/** The maximum number of bytes that are sent but not yet consumed by the receiver. */
const windowBytes = 1024 * 1024
const maxPieceBytes = 256 * 1024
/** The transfer fails if the receiver reports no progress or result for this long. */
const stuckAfterMs = 30_000

/**
 * Thrown to leave the send loop when the transfer has succeeded: the receiver has the whole snapshot, or does not need
 * the rest.
 */
class Finished extends Error {}

/**
 * Sends one snapshot on its own connection, at the receiver's pace, and then closes the connection. Resolves when the
 * receiver confirms it.
 * @throws (as a rejection) if the connection breaks, or the receiver refuses or stalls.
 */
export async function streamSnapshot(
  env: Env,
  connection: PeerConnection,
  hello: Hello,
  message: MessageOf<'snapshot'>,
  content: AsyncIterable<Uint8Array>,
): Promise<void> {
  const sending = new SnapshotTransfer(env, connection, { from: message.to, to: message.from })
  try {
    connection.send(helloFrame(hello), () => undefined)
    connection.send(snapshotHeadFrame(message), () => undefined)
    for await (const part of content) {
      for (let at = 0; at < part.byteLength; at += maxPieceBytes) {
        await sending.piece(part.subarray(at, at + maxPieceBytes))
      }
    }
    connection.send(snapshotEndFrame, () => undefined)
    await sending.result()
  } catch (error) {
    if (!(error instanceof Finished)) throw error
  } finally {
    sending.end()
    connection.close(PeerClose.GoingAway, 'done')
  }
}

/** The flow control of one snapshot transfer. Waits for the receiver's progress reports and its final result. */
class SnapshotTransfer {
  readonly #env: Env
  readonly #connection: PeerConnection
  #sentBytes = 0
  #consumedBytes = 0
  #over: Error | undefined
  #onProgress: () => void = () => undefined
  #cancelTimer: () => void = () => undefined

  constructor(env: Env, connection: PeerConnection, ends: { from: string; to: string }) {
    this.#env = env
    this.#connection = connection
    connection.onMessage((data) => {
      try {
        this.#heard(data, ends)
      } catch (error) {
        this.#finish(asError(error))
      }
    })
    connection.onClose((code, reason) => this.#finish(new Error(`the connection ended: ${code} ${reason}`)))
  }

  async piece(data: Uint8Array): Promise<void> {
    while (this.#over === undefined && this.#sentBytes - this.#consumedBytes >= windowBytes)
      await this.#wait()
    if (this.#over !== undefined) throw this.#over
    this.#sentBytes += data.byteLength
    this.#connection.send(snapshotPieceFrame(data), () => undefined)
  }

  async result(): Promise<never> {
    while (this.#over === undefined) await this.#wait()
    throw this.#over
  }

  end(): void {
    this.#cancelTimer()
  }

  #heard(data: Uint8Array, ends: { from: string; to: string }): void {
    const frame = readFrame(data, ends)
    if (frame.kind === 'snapshotProgress') {
      this.#consumedBytes = frame.bytes
      this.#onProgress()
    } else if (frame.kind === 'snapshotResult') {
      const { error } = frame.result
      this.#finish(error === undefined ? new Finished() : new Error(`the member refused it: ${error}`))
    } else {
      throw new Error(`unexpected ${frame.kind}`)
    }
  }

  #finish(over: Error): void {
    this.#over ??= over
    this.#onProgress()
  }

  #wait(): Promise<void> {
    return new Promise((resolve) => {
      this.#cancelTimer()
      this.#cancelTimer = this.#env.after(stuckAfterMs, () => this.#finish(new Error('the member is stuck')))
      this.#onProgress = resolve
    })
  }
}
