import assert from 'node:assert/strict'
import { inspect } from 'node:util'
import type { AppImage } from '../../lib/images/app-images.js'
import { eventually } from '../../lib/eventually.js'
import type { Probe } from './probe.js'
import type { AppSwarm } from './swarm.js'

/** Tests by their titles. They run in order. */
type Steps = Readonly<Record<string, (swarm: AppSwarm) => Promise<void>>>

/** One application, and what its users expect from a swarm. */
export interface Scene {
  /** The name of the stack, and of its directory in `stacks`. */
  readonly name: string
  readonly images: readonly AppImage[]
  /** Tests that run after the deployment. */
  readonly steps: Steps
  /** Starts clients that must be unaffected by a fault of skepd. */
  readonly probes: (swarm: AppSwarm) => Promise<readonly Probe[]>
  /** Tests that run after the faults, in the long form only. They may replace tasks. */
  readonly changes?: Steps
}

/** Waits until `read` returns `expected`. */
export async function becomes<T>(read: () => Promise<T>, expected: T): Promise<void> {
  await eventually(inspect(expected), async () => {
    assert.deepEqual(await read(), expected)
    return true
  })
}

/** Waits until a series of requests has no failure, and `PREFIX-1` to `PREFIX-count` are the only hosts that respond. */
export async function balances(swarm: AppSwarm, url: string, prefix: string, count: number): Promise<void> {
  const series = `for i in $(seq ${4 * count}); do ${get(url)}; echo; done`
  const expected = new Set(Array.from({ length: count }, (_, index) => `${prefix}-${index + 1}`))
  await becomes(async () => new Set((await swarm.outside.run(series)).split(/\s+/)), expected)
}

/** The shell command that prints a page, and fails unless the status is 2xx. */
export const get = (url: string): string => `busybox timeout 10 busybox wget -Y off -qO- '${url}'`
