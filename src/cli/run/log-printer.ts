import type { Writable } from 'node:stream'
import { sleep, type Env } from '../../env/env.js'
import { errorText } from '../../model/errors.js'
import { noticeStream } from '../../model/logs/logs.js'
import { readOutput } from '../../client/multiplexed.js'
import type { DaemonClient } from '../../client/daemon-client.js'
import { escapedLine } from '../../model/text/printable.js'
import { open } from '../../routes/call.js'
import { writeExactly } from '../exec/relay.js'

const reopenDelayMs = 1000

/**
 * Follows the log of one task, and prints it byte for byte. Never prints the same output twice, even if it is fetched
 * again.
 */
export class LogPrinter {
  readonly #api: Pick<DaemonClient, 'open'>
  readonly #taskId: string
  readonly #stdout: Writable
  readonly #stderr: Writable
  /** The number of bytes printed, by stream number. */
  readonly #printed = new Map<number, number>()
  readonly #stop = new AbortController()
  readonly #following: Promise<void>

  constructor(env: Env, api: Pick<DaemonClient, 'open'>, taskId: string, stdout: Writable, stderr: Writable) {
    this.#api = api
    this.#taskId = taskId
    this.#stdout = stdout
    this.#stderr = stderr
    this.#following = this.#follow(env, this.#stop.signal)
  }

  /** Follows the log until `signal` aborts. The stream breaks when the manager restarts, so it is opened again. */
  async #follow(env: Env, signal: AbortSignal): Promise<void> {
    while (!signal.aborted) {
      // Errors can be ignored here: `finish` fetches the rest again, and reports it if that fails.
      await this.#print(signal).catch(() => undefined)
      await sleep(env, reopenDelayMs, signal).catch(() => undefined)
    }
  }

  /**
   * Stops following, and prints the rest of the log with a second request. A followed stream never ends, so it cannot
   * tell whether all output has arrived.
   */
  async finish(): Promise<void> {
    this.#stop.abort()
    await this.#following
    await this.#print().catch((error: unknown) => {
      this.#stderr.write(
        `! the log of task ${this.#taskId} may be incomplete: ${escapedLine(errorText(error))}\n`,
      )
    })
  }

  async #print(followUntil?: AbortSignal): Promise<void> {
    const query = { stdout: true, stderr: true, noticeStream: true, follow: followUntil !== undefined }
    const response = await open(this.#api, 'GET /tasks/{id}/logs', {
      id: this.#taskId,
      query,
      signal: followUntil,
    })
    const received = new Map<number, number>()
    for await (const frames of readOutput(response)) {
      for (const { stream, data } of frames) {
        if (stream === 3) throw new Error(data.toString().trim())
        // Do not count a notice, such as that the node is unreachable, because a later request does not repeat it.
        if (stream === noticeStream) {
          await writeExactly(this.#stderr, data)
          continue
        }
        const start = received.get(stream) ?? 0
        const end = start + data.length
        received.set(stream, end)

        const printed = this.#printed.get(stream) ?? 0
        if (end <= printed) continue
        this.#printed.set(stream, end)
        const out = stream === 2 ? this.#stderr : this.#stdout
        await writeExactly(out, data.subarray(printed - start))
      }
    }
  }
}
