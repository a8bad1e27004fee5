import { Type } from 'typebox'
import Value from 'typebox/value'
import { inTime } from '../../env/deadline.js'
import { replaceFile, type IoEnv } from '../../env/io.js'
import { SerialQueue } from '../../env/serial-queue.js'
import { WorkQueue } from '../../env/work-queue.js'
import { tryParseJson } from '../../model/text/json.js'
import { VolumeRemovalSchema, type VolumeRemoval } from '../../wire/calls/volume-calls.js'

/**
 * How long `docker volume rm` waits for the leader. The command also removes unrelated volumes while no manager responds.
 */
const maxWaitMs = 2000
const backoff = { firstMs: 500, maxMs: 5000 }

/**
 * Reports each `docker volume rm` on this node to the leader, which records where the data of services is. A report
 * that cannot be delivered is saved in a file and retried, also after a restart of skepd.
 */
export class VolumeRemovals {
  readonly #env: IoEnv
  readonly #path: string
  readonly #report: (removal: VolumeRemoval) => Promise<unknown>
  /** The time of each removal, by the volume's name. */
  readonly #pending = new Map<string, number>()
  readonly #retries: WorkQueue
  readonly #writes = new SerialQueue()
  #isStopped = false

  constructor(env: IoEnv, path: string, report: (removal: VolumeRemoval) => Promise<unknown>) {
    this.#env = env
    this.#path = path
    this.#report = report
    this.#retries = new WorkQueue(env, () => this.#retry(), backoff)
  }

  /** Sends the reports that skepd could not deliver before its restart. */
  start(): void {
    const stored = tryParseJson(this.#env.files.read(this.#path) ?? '')
    if (!Value.Check(Type.Array(VolumeRemovalSchema), stored)) return
    for (const { name, atMs } of stored) this.#pending.set(name, atMs)
    for (const name of this.#pending.keys()) this.#retries.add(name)
  }

  stop(): void {
    this.#isStopped = true
    this.#retries.stop()
  }

  /** Reports a removal. Resolves when the leader has recorded it, or when it is saved for a retry. Never rejects. */
  async note(name: string): Promise<void> {
    const atMs = Math.ceil(this.#env.nowMs())
    const sent = this.#report({ name, atMs }).then(
      () => true,
      () => false,
    )
    if (await inTime(this.#env, maxWaitMs, sent)) return
    this.#pending.set(name, atMs)
    this.#retries.retry(name)
    await this.#save()
  }

  #retry(): void {
    for (const name of this.#retries.take()) {
      const atMs = this.#pending.get(name)
      if (atMs === undefined) continue
      this.#retries.run(name, async () => {
        await this.#report({ name, atMs })
        if (this.#pending.get(name) === atMs) this.#pending.delete(name)
        await this.#save()
      })
    }
  }

  /** Saves the pending reports. Only logs a failure, because a full disk must not fail the removal of a volume. */
  #save(): Promise<void> {
    const text = () => JSON.stringify(Array.from(this.#pending, ([name, atMs]) => ({ name, atMs })))
    return this.#writes
      .run(async () =>
        this.#isStopped ? undefined : replaceFile(this.#env.files, this.#path, text(), 0o600),
      )
      .catch((error: unknown) => this.#env.log.warn({ err: error }, 'could not store the removed volumes'))
  }
}
