import { pino } from 'pino'
import type { IoEnv } from '../env/io.js'
import { logOptions } from '../env/log.js'
import { withSystemIo } from '../env/system-io.js'
import { systemEnv } from '../env/system.js'

/** The reason with which a signal aborts `stopping`. */
export const bySignal = new Error('a signal ends this')

/**
 * Sets up logging and signal handling for a command that runs nodes in this process until it is stopped, such as `skep
 * sim`. The first SIGINT or SIGTERM aborts `stopping`, to start a clean shutdown. A second one exits at once.
 * @returns the nodes' `env`, the controller `stopping`, and the promise `stopped`, which resolves with the abort
 *   reason.
 */
export function runInForeground(debug: boolean) {
  const log = pino({ ...logOptions, level: debug ? 'debug' : 'warn' }, process.stderr)
  const env: IoEnv = withSystemIo(systemEnv(log))
  const stopping = new AbortController()
  const stopped = new Promise<Error>((resolve) => {
    stopping.signal.addEventListener('abort', () => resolve(stopping.signal.reason as Error))
  })
  const onSignal = () => {
    if (stopping.signal.aborted) process.exit(1)
    stopping.abort(bySignal)
  }
  process.on('SIGINT', onSignal).on('SIGTERM', onSignal)
  return { env, stopping, stopped }
}
