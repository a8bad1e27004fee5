import { parseLogLines, type LogLine } from '../model/log-lines.js'
import { open } from './http.js'

export interface LogTarget {
  readonly route: `GET /${'skep/v1/stacks' | 'services' | 'tasks'}/{id}/logs`
  readonly id: string
}

const headerLength = 8
const stderr = 2

/**
 * Streams the logs of a stack, service or task, until they end or `signal` aborts.
 * @throws {ApiError}
 */
export async function readLogs(
  { route, id }: LogTarget,
  { tail, follow }: { readonly tail: number; readonly follow: boolean },
  signal: AbortSignal,
  onLines: (lines: readonly LogLine[]) => void,
): Promise<void> {
  const format = { details: true, timestamps: true, wholeLines: true }
  const query = { ...format, stdout: true, stderr: true, tail: String(tail), follow }
  const response = await open(route, { id, query, signal })
  const reader = response.body?.getReader()
  if (reader === undefined) return
  const text = new TextDecoder()
  let rest: Uint8Array<ArrayBuffer> = new Uint8Array()
  for (;;) {
    const { done, value } = await reader.read()
    if (done) return
    rest = join(rest, value)
    const lines: LogLine[] = []
    for (let length = frameLength(rest); length !== undefined; length = frameLength(rest)) {
      lines.push(...parseLogLines(text.decode(rest.subarray(headerLength, length)), rest[0] === stderr))
      rest = rest.slice(length)
    }
    onLines(lines)
  }
}

/** Returns the length of the first frame, including its header, or undefined if it is incomplete. */
function frameLength(bytes: Uint8Array): number | undefined {
  if (bytes.length < headerLength) return undefined
  const length = headerLength + new DataView(bytes.buffer, bytes.byteOffset).getUint32(4)
  return bytes.length < length ? undefined : length
}

function join(first: Uint8Array, second: Uint8Array): Uint8Array<ArrayBuffer> {
  const joined = new Uint8Array(first.length + second.length)
  joined.set(first)
  joined.set(second, first.length)
  return joined
}
