import type { LogSearchMessage } from '../../../src/routes/schema/logs.js'
import type { LogSearch } from '../model/log-search.js'
import { ApiError, open } from './http.js'

/**
 * Yields the messages of a search as they arrive.
 * @throws {ApiError} also if the stream is cut off.
 */
export async function* searchLogs(
  { stack, service, task, node, text, since, until }: LogSearch,
  options: { readonly order: 'oldest' | 'newest'; readonly limit?: number },
  signal: AbortSignal,
): AsyncGenerator<LogSearchMessage> {
  const toList = (item?: string) => (item === undefined ? [] : [item])
  const query = {
    stack,
    services: toList(service),
    tasks: toList(task),
    node,
    text,
    since,
    until,
    ...options,
  }
  const response = await open('GET /skep/v1/logs', { query, signal })
  const reader = response.body?.pipeThrough(new TextDecoderStream()).getReader()
  let rest = ''
  for (;;) {
    const chunk = await reader?.read().catch(() => undefined)
    if (chunk?.value === undefined) throw new ApiError(0, 'The connection ended before the search did.')
    const texts = chunk.value.split('\n')
    texts[0] = rest + (texts[0] ?? '')
    rest = texts.pop() ?? ''
    for (const json of texts) {
      const message = JSON.parse(json) as LogSearchMessage
      yield message
      if (message.end !== undefined) return
    }
  }
}

/** Whether a service has a log that begins before a time. Also true if a node cannot tell. */
export async function hasLogsBefore(service: string, until: string): Promise<boolean> {
  const messages = searchLogs({ service, until }, { order: 'oldest', limit: 1 }, new AbortController().signal)
  for await (const { lines = [], warning } of messages) {
    if (lines.length > 0 || warning !== undefined) return true
  }
  return false
}
