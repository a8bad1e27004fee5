import assert from 'node:assert/strict'
import type { TestContext } from 'node:test'
import { firstSeed, seedCount } from '../../sim/seeds.js'
import { eventually } from '../eventually.js'
import { seededRandom } from '../fakes/simulated-env.js'
import type { Gauge } from './gauge.js'
import { pick, type Random } from './mutations.js'
import { threadMs } from './thread-time.js'

/** Lets an attack observe the processes behind the socket. */
export interface Victim {
  /** Waits until `isDone`, or else until the processes have no more work. @returns `isDone()` */
  settle(isDone?: () => boolean): Promise<boolean>
  /** Fails if the processes hold much more memory than at the start. */
  assertBounded(): Promise<void>
}

/** One hostile client. It does the same each time it runs, and closes its connections. */
export interface Attack {
  readonly name: string
  readonly run: (victim: Victim) => Promise<void>
}

export interface Attacks {
  /** Attacks without randomness, which run once. */
  readonly fixed: readonly Attack[]
  readonly random: (random: Random) => Attack
}

/** The attacks of several kinds of clients. */
export function allOf(...kinds: readonly Attacks[]): Attacks {
  return {
    fixed: kinds.flatMap(({ fixed }) => fixed),
    random: (random) => pick(random, kinds).random(random),
  }
}

export interface Target {
  readonly gauges: readonly Gauge[]
  readonly attacks: Attacks
  /** Rejects unless the socket serves an honest client. */
  readonly serves: () => Promise<unknown>
  /** The output of the processes, for the report of a failure. */
  readonly log?: () => string
  /** File descriptors that the processes may keep for a while after their clients have gone. */
  readonly keptFiles?: number
}

const maxTurnMs = 50
const attacksPerSeed = 40
const megabyte = 2 ** 20
/** Memory growth limits: while a client is connected, and after all clients have disconnected. */
const maxBufferedBytes = 24 * megabyte
const maxKeptBytes = 8 * megabyte
/** The allowance for connections that a process keeps for its own use. */
const spareFiles = 10

/**
 * Defines a test that no attack crashes or blocks the processes behind a socket, or exhausts their memory.
 * @param name the socket's name in docs/contributing/sockets.md.
 */
export function fuzz(t: TestContext, name: string, target: Target): Promise<void> {
  const lastSeed = firstSeed + seedCount(1) - 1
  return t.test(`${name}: seeds ${firstSeed} to ${lastSeed}`, async () => {
    const { attacks, serves, log } = target
    await serves()
    const victim = await watch(target)
    const faults: string[] = []
    const play = async (attack: Attack, label: string) => {
      try {
        await assertNotBlocked(attack, victim)
      } catch (error) {
        if (!(error instanceof assert.AssertionError))
          throw new Error(`${label}\n${log?.().slice(-3000) ?? ''}`, { cause: error })
        faults.push(`${label}: ${error.message}`)
      }
    }
    for (const attack of attacks.fixed) await play(attack, attack.name)
    for (let seed = firstSeed; seed <= lastSeed; seed++) {
      const random = seededRandom(seed)
      for (let count = 0; count < attacksPerSeed; count++) {
        const attack = attacks.random(random)
        await play(attack, `seed ${seed}, ${attack.name}`)
      }
    }
    assert.ok(faults.length === 0, faults.join('\n'))
    await victim.assertReleased()
    await serves()
  })
}

async function watch({ gauges, keptFiles = 0 }: Target) {
  const most = async (read: (gauge: Gauge) => Promise<number>) =>
    Math.max(...(await Promise.all(gauges.map(read))))
  const bytesBefore = new Map<Gauge, number>()
  for (const gauge of gauges) bytesBefore.set(gauge, await gauge.usedBytes(true))
  const assertGrowth = async (limit: number) => {
    let grown = Infinity
    // Collect garbage twice, because buffers are freed in the background and only the next reading shows that.
    for (const collects of [false, true, true]) {
      if (grown < limit) break
      grown = await most(async (gauge) => (await gauge.usedBytes(collects)) - (bytesBefore.get(gauge) ?? 0))
    }
    assert.ok(grown < limit, `memory grew by ${Math.round(grown / megabyte)} MB`)
  }
  const openFiles = () => gauges.reduce((sum, gauge) => sum + gauge.openFiles, 0)
  const maxFiles = openFiles() + spareFiles + keptFiles
  const settle = async (isDone = () => false) => {
    // Limit the wait, because a process with background work may never be idle.
    for (let [turn, idle] = [0, 0]; turn < 500 && idle < 5 && !isDone(); turn++)
      idle = (await most((gauge) => gauge.busyMs())) < 1.5 ? idle + 1 : 0
    return isDone()
  }
  return {
    settle,
    assertBounded: () => assertGrowth(maxBufferedBytes),
    longestTurnMs: () => most((gauge) => gauge.longestTurnMs()),
    assertReleased: () =>
      eventually('memory and connections to be released', async () => {
        assert.ok(openFiles() <= maxFiles, `${openFiles()} files are open, expected at most ${maxFiles}`)
        await assertGrowth(maxKeptBytes)
        return true
      }),
  }
}

/**
 * Checks that an attack does not block the event loop. Uses the best of several runs, because JIT compilation and
 * garbage collection slow down single turns, whereas an expensive input is slow every time.
 */
async function assertNotBlocked({ run }: Attack, victim: Awaited<ReturnType<typeof watch>>): Promise<void> {
  const turnsMs: number[] = []
  while (turnsMs.length < 5) {
    await run(victim)
    const turnMs = await victim.longestTurnMs()
    if (turnMs <= maxTurnMs || turnMs <= maxTurnMs * slowness()) return
    turnsMs.push(Math.round(turnMs))
  }
  assert.fail(`blocked the process for ${turnsMs.join(', ')} ms`)
}

/** How long the benchmark in `slowness` takes on the small virtual machine that `maxTurnMs` is calibrated for. */
const referenceMs = 40

/** How many times slower than the reference this processor is now. */
function slowness(): number {
  const startMs = threadMs()
  for (let count = 0; count < 200; count++) JSON.parse(`[${'{"a":[1]},'.repeat(1000)}0]`)
  return (threadMs() - startMs) / referenceMs
}
