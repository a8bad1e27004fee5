import { errorText } from '../../model/errors.js'
import { readAll, type DaemonClient } from '../../client/daemon-client.js'
import { readTimeoutMs } from './timeout.js'

interface ListedTask {
  readonly ID: string
  readonly UpdatedAt: string
  readonly Status: { readonly State: string; readonly Err?: string }
}

type Api = Pick<DaemonClient, 'json' | 'open'>

const tail = 20

/** @param filters those of `GET /tasks`. */
export async function listTasks(
  api: Api,
  filters: Readonly<Record<string, readonly string[]>>,
): Promise<readonly ListedTask[]> {
  const path = `/tasks?filters=${encodeURIComponent(JSON.stringify(filters))}`
  return (await api.json(
    'GET',
    path,
    undefined,
    {},
    AbortSignal.timeout(readTimeoutMs),
  )) as readonly ListedTask[]
}

/**
 * Returns the error of a service's last task that ended by itself, followed by the last lines of its log. If they
 * cannot be read, it returns the reason.
 * @param among the tasks to choose from. Default: all tasks of the service.
 */
export function logTail(
  api: Api,
  serviceName: string,
  among?: readonly ListedTask[],
): Promise<readonly string[]> {
  return readTail(api, serviceName, among).catch((error: unknown) => [
    `${serviceName}: cannot read the log: ${errorText(error)}`,
  ])
}

async function readTail(
  api: Api,
  serviceName: string,
  among?: readonly ListedTask[],
): Promise<readonly string[]> {
  const [last] = (among ?? (await listTasks(api, { service: [serviceName] })))
    .filter(({ Status }) => ['failed', 'rejected', 'complete'].includes(Status.State))
    .sort((a, b) => (a.UpdatedAt < b.UpdatedAt ? 1 : -1))
  if (last === undefined) return []
  const response = await api.open('GET', `/tasks/${last.ID}/logs?stdout=1&stderr=1&tail=${tail}`)
  const isTerminal = response.headers['content-type'] === 'application/vnd.docker.raw-stream'
  const log = await readAll(response)
  const text = isTerminal ? log.toString() : withoutHeaders(log)
  const lines = text.split('\n').filter((line) => line !== '')
  return [
    `${serviceName}: task ${last.ID} ${last.Status.State}: ${last.Status.Err ?? 'exit code 0'}`,
    ...lines.map((line) => `  ${line}`),
  ]
}

/**
 * Strips the frame headers from the log of a task without a terminal. Each header has eight bytes, and the last four
 * hold the frame's length.
 */
function withoutHeaders(log: Buffer): string {
  let text = ''
  for (let at = 0; at + 8 <= log.length;) {
    const end = at + 8 + log.readUInt32BE(at + 4)
    text += log.toString('utf8', at + 8, end)
    at = end
  }
  return text
}
