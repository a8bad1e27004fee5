import { errorText } from '../model/errors.js'

let isOpen = true

/** False once a write to stdout has failed. A command that only watches must then end. */
export function isStdoutOpen(): boolean {
  return isOpen
}

/**
 * Lets a command continue when its output fails, because it may be halfway through a change. A reader that leaves early,
 * as `head` does, is no error. Other failures, such as a full disk, make the command fail at its end.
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
