import type { Env } from '../env/env.js'
import { stackTrace } from '../env/stack-trace.js'

const codesOfMachine =
  /^(ENOSPC|EDQUOT|EROFS|EIO|EACCES|EPERM|EMFILE|ENFILE|ENOMEM|SQLITE_(FULL|READONLY|IOERR|CANTOPEN|CORRUPT|NOTADB).*)$/

/** True for errors of the machine, such as a full disk, as opposed to bugs. */
export function isOfMachine(error: unknown): error is Error {
  if (!(error instanceof Error)) return false
  const code = 'code' in error ? error.code : undefined
  return (typeof code === 'string' && codesOfMachine.test(code)) || isOfMachine(error.cause)
}

/** Ends the daemon on an unhandled error. Errors of the machine are logged in one line, bugs with their stack. */
export function endOnErrors(env: Env): void {
  process.on('uncaughtException', (error) => {
    if (isOfMachine(error)) env.log.error({}, `skepd cannot continue: ${error.message}`)
    else console.error(stackTrace(error))
    process.exit(1)
  })
}
