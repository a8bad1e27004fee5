import { tolerating } from '../../client/daemon-client.js'
import { formatBytes } from '../../model/text/units.js'
import { call, type Api } from '../../routes/call.js'
import type { OperationResponse } from '../../routes/schema/long-operations.js'
import { OutOfTime, startDeadline } from '../deploy/timeout.js'
import { statusLine } from '../progress-view.js'

const barWidth = 24

export type Show = (line: string) => void

export const progressLine = (): Show => statusLine(process.stdout)

/**
 * Shows the progress of an operation of any kind until it ends. The leader does the work.
 * @param givesUp ends the watch earlier.
 * @returns its last state, or undefined if it does not exist.
 */
export async function watchOperation(
  api: Api,
  id: string,
  show: Show,
  givesUp: (operation: OperationResponse) => boolean = () => false,
): Promise<OperationResponse | undefined> {
  // The manager responds as soon as the step ends. The timeout only refreshes the progress.
  let whileStep = ''
  for (;;) {
    const query = { wait: whileStep !== '', whileStep, timeoutSeconds: 1 }
    const read = () => call(api, 'GET /skep/v1/operations/{id}', { id, query })
    const operation = await tolerating([404], readWithRetries(read, show))
    if (operation?.state !== 'running' || givesUp(operation)) {
      show('')
      return operation
    }
    // Most operations wait only for a moment.
    if (query.wait || operation.step !== 'waiting') show(formatStatus(operation))
    whileStep = operation.step
  }
}

/**
 * Like `watchOperation`, for a parent. It calls `followChild` for each child in turn.
 * @throws {Error} if the operation does not exist.
 */
export async function watchParent(
  api: Api,
  id: string,
  show: Show,
  followChild: (id: string) => Promise<void>,
  givesUp: (operation: OperationResponse) => boolean = () => false,
): Promise<OperationResponse> {
  for (let followed = 0; ; followed++) {
    const operation = await watchOperation(
      api,
      id,
      show,
      (one) => one.childIds.length > followed || givesUp(one),
    )
    if (operation === undefined) throw new Error(`operation ${id} not found: see 'skep operation ls'`)
    const childId = operation.childIds[followed]
    if (childId === undefined) return operation
    await followChild(childId)
  }
}

/** Describes an operation's current step or its result in one line. */
export function formatStatus({ step, message, obstacle, doneBytes, totalBytes }: OperationResponse): string {
  if (obstacle !== undefined) return `${message}: ${obstacle}`
  if (step !== 'copying' || totalBytes === 0) return message
  const fraction = Math.min(doneBytes / totalBytes, 1)
  const bar = '='.repeat(Math.floor(fraction * barWidth)).padEnd(barWidth)
  return `${message} [${bar}] ${Math.floor(fraction * 100)}% ${formatBytes(doneBytes)} of ${formatBytes(totalBytes)}`
}

/** Reads from a manager, and retries for a while if it is unreachable or has no leader. */
export async function readWithRetries<T>(read: () => Promise<T>, show?: Show): Promise<T> {
  try {
    return await startDeadline().ask(read, () => show?.('Waiting for the manager'))
  } catch (cause) {
    if (!(cause instanceof OutOfTime)) throw cause
    throw new Error(`the swarm continues, but cannot be watched: ${cause.message}`, { cause })
  }
}
