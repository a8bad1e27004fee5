// On Node.js 20, `node:test` follows every promise with an async hook, which takes a large part of a simulation's time.
// The hook finds the suite that a new test belongs to, and the test that an uncaught error belongs to. Node.js 24 needs
// no hook for that.
import { createHook, type AsyncHook } from 'node:async_hooks'
import { before, mock } from 'node:test'

/** Starts `node:test`, and returns the hooks that it has enabled. Call it before anything declares a test. */
export function findTrackingHooks(): readonly AsyncHook[] {
  const enable = mock.method(Object.getPrototypeOf(createHook({})) as AsyncHook, 'enable')
  before(() => undefined)
  enable.mock.restore()
  return enable.mock.calls.map((call) => call.this as AsyncHook)
}

/**
 * Disables the hooks while the tests of a file run. They must all be declared by now.
 * @returns a function that enables them again.
 */
export function pauseTracking(hooks: readonly AsyncHook[], file: string): () => void {
  if (hooks.length === 0) return () => undefined
  // `node:test` could not end the test, which might then wait forever.
  const exit = (error: unknown) => {
    console.error(`An uncaught error in ${file}. To find its test, run that file alone.\n`, error)
    process.exit(1)
  }
  process.on('uncaughtException', exit).on('unhandledRejection', exit)
  for (const hook of hooks) hook.disable()
  return () => {
    for (const hook of hooks) hook.enable()
    process.off('uncaughtException', exit).off('unhandledRejection', exit)
  }
}
