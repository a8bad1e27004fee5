import { DatabaseError } from '../../env/db/index.js'
import type { IoEnv } from '../../env/io.js'
import { isFull, pressureOn, pressureText } from '../../model/disk.js'

const pollMs = 2000

/** Whether `error` says that the disk of `path` is full. SQLite has no code of its own for a lack of inodes. */
export function isFullDiskError(env: IoEnv, path: string, error: unknown): boolean {
  if (!(error instanceof Error)) return false
  if ('code' in error && ['ENOSPC', 'SQLITE_FULL'].includes(String(error.code))) return true
  return error instanceof DatabaseError
    ? isFull(env.files.space(path))
    : isFullDiskError(env, path, error.cause)
}

/** Tracks whether a manager has paused for a full disk, and watches for room. */
export class FullDiskPause {
  readonly #env: IoEnv
  readonly #path: string
  readonly #onRoom: () => void
  #reason = ''
  #cancelPoll: () => void = () => undefined

  /** @param path a folder on the manager's disk. */
  constructor(env: IoEnv, path: string, onRoom: () => void) {
    this.#env = env
    this.#path = path
    this.#onRoom = onRoom
  }

  /** The text for users, with the way out. Empty unless the manager has paused. */
  get reason(): string {
    return this.#reason
  }

  get isDiskFull(): boolean {
    return isFull(this.#env.files.space(this.#path))
  }

  explains(error: unknown): boolean {
    return isFullDiskError(this.#env, this.#path, error)
  }

  begin(): void {
    this.end()
    const pressure = pressureOn([{ ...this.#env.files.space(this.#path), path: this.#path }])
    const cause = pressure?.level === 'full' ? pressureText(pressure) : `the disk of ${this.#path} was full`
    this.#reason = `This manager has stopped voting, because ${cause}. It returns by itself when there is room. "docker service rm", "skep prune" and the commands for containers and images still work.`
    this.#env.log.error({ reason: cause }, 'this manager stops voting until its disk has room')
    this.#poll()
  }

  end(): void {
    this.#reason = ''
    this.#cancelPoll()
  }

  #poll(): void {
    this.#cancelPoll = this.#env.after(pollMs, () => (this.isDiskFull ? this.#poll() : this.#onRoom()))
  }
}
