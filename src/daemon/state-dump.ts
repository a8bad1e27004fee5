import { readdirSync } from 'node:fs'
import { monitorEventLoopDelay } from 'node:perf_hooks'
import { countOccurrences } from '../env/counts.js'
import type { Env } from '../env/env.js'

/** How long to measure the event loop's delay before logging the state dump. */
const watchMs = 1000
const bytesPerMb = 2 ** 20

/**
 * Logs the daemon's state on SIGUSR1. Without a handler, that signal makes Node.js open its debugger on a port that every
 * local user can reach.
 */
export class StateDump {
  readonly #env: Env
  #parts: () => Readonly<Record<string, object>> = () => ({})

  constructor(env: Env) {
    this.#env = env
    process.on('SIGUSR1', () => this.#dump())
  }

  /** Sets the callback that returns the state to dump. Each entry is one log line: keep it short, with no secrets. */
  of(parts: () => Readonly<Record<string, object>>): void {
    this.#parts = parts
  }

  #dump(): void {
    const delay = monitorEventLoopDelay({ resolution: 10 })
    delay.enable()
    this.#env.after(watchMs, () => {
      delay.disable()
      const longestTurnMs = Math.round(delay.max / 1e6)
      const parts = { process: { ...processState(), longestTurnMs }, ...this.#parts() }
      for (const [part, facts] of Object.entries(parts)) this.#env.log.info(facts, `state of ${part}`)
    })
  }
}

function processState() {
  const { rss, heapUsed, external } = process.memoryUsage()
  const { user, system } = process.cpuUsage()
  const mb = (bytes: number) => Math.round(bytes / bytesPerMb)
  return {
    pid: process.pid,
    node: process.version,
    upSeconds: Math.round(process.uptime()),
    cpuSeconds: Math.round((user + system) / 1e6),
    rssMb: mb(rss),
    heapMb: mb(heapUsed),
    externalMb: mb(external),
    openFiles: readdirSync('/proc/self/fd').length,
    waitsFor: countOccurrences(process.getActiveResourcesInfo()),
  }
}
