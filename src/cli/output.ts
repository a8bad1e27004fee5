import { errorText } from '../model/errors.js'

let isOpen = true

/** False once a write to stdout has failed. Commands that only display progress or logs should then exit. */
export function isStdoutOpen(): boolean {
  return isOpen
}

/**
 * Keeps a command running when a write to stdout or stderr fails, because it may be halfway through a change. A broken
 * pipe (as with `| head`) is ignored. Other stdout errors, such as a full disk, cause a non-zero exit code.
 */
export function handleOutputErrors(): void {
  process.stderr.on('error', () => undefined)
  process.stdout.on('error', (error: NodeJS.ErrnoException) => {
    if (isOpen && error.code !== 'EPIPE') {
      console.error(`skep: cannot write the output: ${errorText(error)}`)
      process.once('exit', () => (process.exitCode ||= 1))
    }
    isOpen = false
  })
}
