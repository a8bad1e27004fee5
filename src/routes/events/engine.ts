import type { HostEngine } from '../../worker/engine/interface.js'
import { SwarmError } from '../../model/errors.js'
import type { Query } from '../http/query.js'

/**
 * Calls `onLine` for each of the engine's events, until the stream ends or `signal` aborts.
 * @throws {SwarmError} Unavailable if the engine is unreachable; Unknown if it rejects the request.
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
  const { status, body } = await engine.stream(
    { method: 'GET', path: `/events?${search.toString()}` },
    signal,
  )
  let rest = ''
  for await (const chunk of body) {
    const lines = (rest + chunk.toString()).split('\n')
    rest = lines.pop() ?? ''
    if (status !== 200) continue
    for (const line of lines) if (line !== '') await onLine(line)
  }
  if (status !== 200)
    throw new SwarmError('Unknown', `the engine refused to send its events: status ${status}`)
}
