import type { Env } from '../env/env.js'
import { stackTrace } from '../env/stack-trace.js'

const hostErrorCodes =
  /^(ENOSPC|EDQUOT|EROFS|EIO|EACCES|EPERM|EMFILE|ENFILE|ENOMEM|SQLITE_(FULL|READONLY|IOERR|CANTOPEN|CORRUPT|NOTADB).*)$/

/** True if the host caused the error (a full disk, for example) and not a bug. */
export function isHostError(error: unknown): error is Error {
  if (!(error instanceof Error)) return false
  const code = 'code' in error ? error.code : undefined
  return (typeof code === 'string' && hostErrorCodes.test(code)) || isHostError(error.cause)
}

/** Exits the daemon on an uncaught exception. Logs one line for a host error, and the stack trace for a bug. */
export function exitOnErrors(env: Env): void {
  process.on('uncaughtException', (error) => {
    if (isHostError(error)) env.log.error({}, `skepd cannot continue: ${error.message}`)
    else console.error(stackTrace(error))
    process.exit(1)
  })
}
