// The errors with which tasks fail. Their texts appear in the ERROR column of `docker service ps`.
import { errorText } from '../../model/errors.js'
import { formatBytes } from '../../model/text/units.js'
import { TaskError } from './interface.js'
import { printable } from '../../model/text/printable.js'
import type { TaskFailure } from '../../model/tasks/task-failure.js'
import { ownerEndedText } from '../../model/services/sidecars.js'

/**
 * These messages match Docker's, because users search for them. Source: moby
 * daemon/cluster/executor/container/errors.go.
 */
const unhealthyText = 'dockerexec: unhealthy container'
const destroyedText = 'dockerexec: container destroyed'
const startFailedText = 'starting container failed'
export const imageRequiredText = 'dockerexec: image required'

/** The task's container no longer exists. */
export class DestroyedError extends TaskError {
  constructor() {
    super(destroyedText, { failure: 'lost' })
  }
}

/** Returns the error of a sidecar whose network owner has ended or restarted. The sidecar is not at fault. */
export function ownerEndedError(): TaskError {
  return new TaskError(ownerEndedText, { failure: 'lost' })
}

const longestCheckOutput = 200

/** Returns the end of a health check's output on one line. */
function shortenOutput(output: string | null | undefined): string {
  const line = printable(output ?? '', ' ')
    .replace(/\s+/g, ' ')
    .trim()
  return line.length > longestCheckOutput ? `…${line.slice(-longestCheckOutput)}` : line
}

/** Quotes a health check's output, to follow an error. Returns an empty string if there is no output. */
export function formatLastCheck(output: string | null | undefined): string {
  const end = shortenOutput(output)
  return end === '' ? '' : ` (last check: ${end})`
}

/** Returns the status message of a starting task whose health check has just failed. */
export function formatFailingCheck(output: string): string {
  return `last check: ${shortenOutput(output) || 'failed without output'}`
}

export const interruptedText = 'the container was stopped together with its engine or its host'

/** Returns the error for a container's exit, or undefined if it succeeded. @param cause the reason, if known. */
export function exitError(exitCode: number, cause = '', failure?: TaskFailure): TaskError | undefined {
  if (exitCode === 0) return undefined
  const text = `task: non-zero exit (${exitCode})`
  return new TaskError(cause === '' ? text : `${text}: ${cause}`, { exitCode, failure })
}

/** Like `exitError`, for an OOM kill. Docker reports only the exit code. @param limitBytes 0 means no limit. */
export function outOfMemoryError(exitCode: number, limitBytes = 0): TaskError | undefined {
  const limit = limitBytes > 0 ? `limit ${formatBytes(limitBytes)}` : 'no limit: the node ran out'
  return exitError(exitCode, `out of memory (${limit})`, 'memory')
}

/**
 * A container that was stopped for being unhealthy counts as failed even if it exits with 0. Docker differs: it marks
 * the task as complete, so the `on-failure` restart policy does not replace it.
 * @param lastCheck from `formatLastCheck`.
 */
export function unhealthyError(exitCode: number, lastCheck = ''): TaskError {
  const cause = unhealthyText + lastCheck
  return exitError(exitCode, cause, 'unhealthy') ?? new TaskError(cause, { exitCode, failure: 'unhealthy' })
}

/**
 * Returns the error for a starting container that the engine reports as unhealthy, but that may still recover. The
 * error is temporary, so the agent repeats the start step, and keeps waiting.
 */
export function notHealthyYet(lastCheck = ''): TaskError {
  return new TaskError(`its health check has not passed yet${lastCheck}`, {
    temporary: true,
    failure: 'unhealthy',
  })
}

/** @param output what the hook has printed, or why it could not run. */
export function hookError(text: string, output = ''): TaskError {
  const end = shortenOutput(output)
  return new TaskError(end === '' ? text : `${text}: ${end}`, { failure: 'hook' })
}

export function startError(text: string, options: { cause?: unknown; temporary?: boolean } = {}): TaskError {
  return new TaskError(`${startFailedText}: ${text}`, { ...options, failure: 'start' })
}

/** @param reason why the pull failed. We add it to the task's error, whereas Docker only logs it. */
export function noSuchImage(image: string, reason?: string, cause?: unknown): TaskError {
  const text = `No such image: ${image}`
  return new TaskError(reason === undefined ? text : `${text} (${reason})`, { cause, failure: 'image' })
}

/** Runs a function, and turns anything that it throws into a `TaskError`. */
export function asTaskError<T>(run: () => T): T {
  try {
    return run()
  } catch (error) {
    throw error instanceof TaskError ? error : new TaskError(errorText(error), { cause: error })
  }
}
