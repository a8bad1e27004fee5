import { stripVTControlCharacters } from 'node:util'
import { errorText } from '../../model/errors.js'
import type { TaskResponse } from '../../routes/schema/types.js'
import { readOutput } from '../../client/multiplexed.js'
import type { DaemonClient } from '../../client/daemon-client.js'
import { readTimeoutMs } from '../../deploy/tasks.js'
import { open } from '../../routes/call.js'

type Api = Pick<DaemonClient, 'json' | 'open'>

const tail = 20

const notYetRunning = ['new', 'pending', 'assigned', 'accepted', 'preparing', 'ready', 'starting']

/** Returns the IDs of the tasks that run or have ended. */
export function startedTaskIds(tasks: readonly TaskResponse[]): ReadonlySet<string> {
  return new Set(tasks.flatMap(({ ID, Status }) => (notYetRunning.includes(Status.State) ? [] : ID)))
}

/** Returns the tasks that have ended by themselves, the latest first. */
function endedTasks(tasks: readonly TaskResponse[]): readonly TaskResponse[] {
  return tasks
    .filter(({ Status }) => ['failed', 'rejected', 'complete'].includes(Status.State))
    .sort((a, b) => (a.UpdatedAt < b.UpdatedAt ? 1 : -1))
}

/**
 * Returns the error of a service's last task that ended by itself, followed by the last lines of its log. If they
 * cannot be read, it returns the reason.
 * @param among the tasks to choose from.
 */
export function logTail(
  api: Api,
  serviceName: string,
  among: readonly TaskResponse[],
): Promise<readonly string[]> {
  return readTail(api, serviceName, among).catch((error: unknown) => [
    `${serviceName}: cannot read the log: ${errorText(error)}`,
  ])
}

async function readTail(
  api: Api,
  serviceName: string,
  among: readonly TaskResponse[],
): Promise<readonly string[]> {
  const [last] = endedTasks(among)
  if (last === undefined) return []
  const response = await open(api, 'GET /tasks/{id}/logs', {
    id: last.ID,
    query: { stdout: true, stderr: true, wholeLines: true, tail: String(tail) },
    signal: AbortSignal.timeout(readTimeoutMs),
  })
  let text = ''
  for await (const frames of readOutput(response)) for (const { data } of frames) text += data.toString()
  // Colours would show as escapes.
  const lines = stripVTControlCharacters(text)
    .split(/\r?\n/)
    .filter((line) => line !== '')
  return [
    `${serviceName}: task ${last.ID} ${last.Status.State}: ${last.Status.Err ?? 'exit code 0'}`,
    ...lines.map((line) => `  ${line}`),
  ]
}
