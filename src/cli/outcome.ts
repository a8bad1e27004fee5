// With `--format json`, a command that changes something prints one JSON document when it ends: its outcome, or its
// error. Everything else that it prints goes to stderr, so commands need no branch for the format.
import { errorCodes, errorText, SwarmError, withoutRpcPrefix } from '../model/errors.js'
import { moveStdoutToStderr } from './output.js'

interface Outcome {
  readonly value: unknown
  readonly isOneLine: boolean
}

const stopSignals = ['SIGINT', 'SIGTERM', 'SIGHUP'] as const

/** Writes to the real stdout. It is set only while the command owes its document. */
let writeDocument: ((text: string) => Promise<void>) | undefined
let outcome: Outcome | undefined
let failure: object | undefined

/** Keeps stdout for the document from now on. */
export function expectOutcome(): void {
  if (writeDocument !== undefined) return
  writeDocument = moveStdoutToStderr()
  for (const signal of stopSignals) process.on(signal, onSignal)
}

export function isOutcomeExpected(): boolean {
  return writeDocument !== undefined
}

/** Records what the command has done so far. The last call counts. Without `--format json`, it has no effect. */
export function setOutcome(value: unknown, { isOneLine = false } = {}): void {
  outcome = { value, isOneLine }
}

/**
 * Sets an outcome that needs a further request, which only `--format json` sends. If that fails, the document has the
 * error, but the exit code stays that of the change.
 */
export async function readOutcome(read: () => Promise<unknown>): Promise<void> {
  if (!isOutcomeExpected()) return
  try {
    setOutcome(await read())
  } catch (error) {
    setFailure(error, `the change is made, but its outcome is unknown: ${errorText(error)}`)
  }
}

/** Records why the command has failed. A command calls this only if it sets the exit code instead of throwing. */
export function setFailure(error: unknown, message = withoutRpcPrefix(errorText(error))): void {
  const details = error instanceof SwarmError ? error.details : {}
  failure = { message, code: findCode(error), ...(Object.keys(details).length > 0 && { details }) }
}

/** Returns the first of the API's codes that an error or one of its causes has. */
function findCode(error: unknown): string {
  if (!(error instanceof Error)) return 'Unknown'
  return errorCodes.find((code) => 'code' in error && error.code === code) ?? findCode(error.cause)
}

/** Prints the document, if the command owes one. Resolves when the process may exit. */
export async function printOutcome(): Promise<void> {
  const write = writeDocument
  if (write === undefined) return
  writeDocument = undefined
  await write(`${JSON.stringify(buildDocument(), undefined, outcome?.isOneLine ? 0 : 2)}\n`)
}

function buildDocument(): unknown {
  const value = outcome?.value
  if (failure === undefined)
    return value ?? { message: 'the command has given no outcome (a bug in Skep)', code: 'Internal' }
  // An error keeps the fields of the outcome so far, such as the ID of a deployment that goes on.
  return typeof value === 'object' && !Array.isArray(value) ? { ...value, ...failure } : failure
}

/** Prints the document before a signal ends the process. A command that listens for the signal ends in its own way. */
function onSignal(signal: NodeJS.Signals): void {
  if (process.listenerCount(signal) > 1) return
  process.off(signal, onSignal)
  setFailure(new SwarmError('Aborted', `interrupted by ${signal}`))
  void printOutcome().then(() => process.kill(process.pid, signal))
}
