import { DockerClient } from '../../client/client.js'
import { readLines } from '../../client/multiplexed.js'
import type { HostEngine } from '../../worker/engine/interface.js'
import type { Query } from '../http/query.js'

/**
 * Calls `onLine` for each of the engine's events, until the stream ends or `signal` aborts.
 * @throws {SwarmError} Unavailable if the engine is unreachable; a `DaemonError` if it rejects the request.
 */
export async function engineEvents(
  engine: HostEngine,
  query: Query,
  signal: AbortSignal,
  onLine: (line: string) => void | Promise<void>,
): Promise<void> {
  const search = new URLSearchParams()
  for (const name of ['since', 'until', 'filters'] as const) {
    const value = query[name] ?? ''
    if (value !== '') search.set(name, value)
  }
  const { body } = await new DockerClient(engine).open('GET', `/events?${search.toString()}`, { signal })
  for await (const line of readLines(body)) {
    // A line without its end is the rest of a stream that broke off.
    if (line.length > 1 && line.includes('\n')) await onLine(line.toString().trimEnd())
  }
}
