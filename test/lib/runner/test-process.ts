// The part of the runner that lives in each test process.
import { once } from 'node:events'
import { mock, suite } from 'node:test'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { setFlagsFromString } from 'node:v8'
import { findTrackingHooks, pauseTracking } from './promise-tracking.js'

let mayExit = false

/** Makes `process.exit(0)` a failure. Node.js would report success, although the remaining tests never run. */
export function failOnEarlyExit(): void {
  process.once('beforeExit', () => (mayExit = true))
  process.once('exit', (code) => {
    if (mayExit || code !== 0) return
    console.error(new Error('a test called process.exit'))
    process.exitCode = 1
  })
}

/** Exits with the code of another process, which has run the tests instead of this one. */
export function exitWithResult(code: number): never {
  mayExit = true
  process.exit(code)
}

/**
 * Runs test files one after the other. Each of several files becomes a suite, which keeps its hooks to its own tests.
 * @param urls the files by their names.
 */
export async function runInThisProcess(urls: Readonly<Record<string, string>>): Promise<void> {
  failOnEarlyExit()
  if (process.versions.node.startsWith('20.')) optimizeLess()
  // Node.js sets this if the run has a terminal. The programs that tests start must print the same either way.
  delete process.env['FORCE_COLOR']
  const files = Object.entries(urls)
  if (files.length > 1) await runAsSuites(files)
  else for (const [, url] of files) await import(url)
}

/** The only optimizer of Node.js 20 is slow. By default it takes a quarter of the time, mostly for code that soon ends. */
function optimizeLess(): void {
  setFlagsFromString('--interrupt-budget=500000')
  setFlagsFromString('--max-inlined-bytecode-size-cumulative=100')
}

async function runAsSuites(files: readonly (readonly [name: string, url: string])[]): Promise<void> {
  const hooks = findTrackingHooks()
  for (const [name, url] of files) {
    let resumeTracking: (() => void) | undefined
    await suite(name, async () => {
      await import(url)
      resumeTracking = pauseTracking(hooks, name)
    })
    await untilIdle()
    resumeTracking?.()
    mock.reset()
  }
}

/** Waits until the process would exit, so that a file's last timers and closing sockets do not disturb the next file. */
async function untilIdle(): Promise<void> {
  // `node:test` would end the run at this event.
  const listeners = process.listeners('beforeExit')
  process.removeAllListeners('beforeExit')
  await once(process, 'beforeExit')
  for (const listener of listeners) process.on('beforeExit', listener)
  // Node.js emits the event again only after more work.
  await nextTurn()
}
