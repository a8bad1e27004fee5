import { readAll, type DaemonClient } from '../daemon-client.js'

interface FailedTask {
  readonly ID: string
  readonly UpdatedAt: string
  readonly Status: { readonly State: string; readonly Err?: string }
}

const tail = 20

/** Returns the error of a service's last task that ended by itself, followed by the last lines of its log. */
export async function logTail(
  api: Pick<DaemonClient, 'json' | 'open'>,
  serviceName: string,
): Promise<readonly string[]> {
  const filters = encodeURIComponent(JSON.stringify({ service: [serviceName] }))
  const tasks = (await api.json('GET', `/tasks?filters=${filters}`)) as readonly FailedTask[]
  const [last] = tasks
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
