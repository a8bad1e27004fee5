import { readdirSync, readFileSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Env } from '../../../src/env/env.js'
import type { Logger } from '../../../src/env/log.js'
import { systemEnv } from '../../../src/env/system.js'
import { proxyTitle } from '../../../src/worker/dataplane/ports/sockets.js'
import { written } from './log-fields.js'

/** `quiet` ignores longer timers, because those repeat forever. */
const settleMs = 200

/**
 * A real environment whose long timers fire only when the test triggers them. It tests timeouts without measuring real
 * time.
 */
export class HeldTimers {
  readonly env: Env
  /** The log messages so far, each with its fields. */
  readonly logged: string[] = []
  readonly #held = new Set<{ readonly delayMs: number; readonly fn: () => void }>()
  readonly #running = new Set<object>()
  #skippedMs = 0

  /** @param heldFromMs shorter timers fire by themselves. */
  constructor(heldFromMs: number) {
    const write = (fields: object, message: string) =>
      void this.logged.push(`${message} ${JSON.stringify(written(fields))}`)
    const log: Logger = { debug: write, info: write, warn: write, error: write, child: () => log }
    const system = systemEnv(log)
    this.env = {
      ...system,
      monotonicMs: () => system.monotonicMs() + this.#skippedMs,
      after: (delayMs, fn) => {
        const timer = { delayMs, fn }
        if (delayMs >= heldFromMs) {
          this.#held.add(timer)
          return () => this.#held.delete(timer)
        }
        if (delayMs <= settleMs) this.#running.add(timer)
        const cancel = system.after(delayMs, () => {
          this.#running.delete(timer)
          fn()
        })
        return () => {
          this.#running.delete(timer)
          cancel()
        }
      },
    }
  }

  /** Moves the monotonic clock ahead, without firing a timer. */
  skip(ms: number): void {
    this.#skippedMs += ms
  }

  /** Skips `ms`, and fires the held timers whose delay is not longer. */
  fire(ms: number): void {
    this.skip(ms)
    const due = [...this.#held].filter(({ delayMs }) => delayMs <= ms)
    for (const timer of due) if (this.#held.delete(timer)) timer.fn()
  }

  /** Resolves once no short timer is pending and this process has no child, for several turns in a row. */
  async quiet(): Promise<void> {
    for (let calm = 0; calm < 5; calm = this.#running.size + workInProgress() > 0 ? 0 : calm + 1)
      await sleep(5)
  }
}

/** Counts the child processes that libuv's pool threads have started, and those threads' pending kernel requests. */
function workInProgress(): number {
  const parents = readdirSync('/proc/self/task').filter((thread) => {
    try {
      const children = readFileSync(`/proc/self/task/${thread}/children`, 'utf8').match(/\d+/g) ?? []
      // The IPv6 proxy runs for as long as a port is published.
      return children.some((pid) => readFileSync(`/proc/${pid}/comm`, 'utf8').trim() !== proxyTitle)
    } catch (error) {
      if (/^(ENOENT|ESRCH)$/.test((error as NodeJS.ErrnoException).code ?? '')) return false
      throw error
    }
  })
  return parents.length + process.getActiveResourcesInfo().filter((type) => type.startsWith('FSReq')).length
}
