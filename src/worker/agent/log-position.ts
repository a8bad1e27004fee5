// Finds where to start reading a container's log, for `docker service logs --tail` and for a client that resumes after
// a reconnect. Engines have no log offsets, so a position is a timestamp plus a number of messages to skip from there.
import type { Controller } from '../executor/interface.js'
import {
  logReorderWindowNs,
  sinceNs,
  type LogMessage,
  type LogOptions,
  type LogPosition,
} from '../../model/logs/logs.js'

export type ReadLog = Controller['logs']

/**
 * The tail lengths in which `readFrom` looks for a position, one after the other. A client is rarely further behind.
 */
const nearMessages = [1000, 10_000, 100_000]
/** If a client asks for a longer tail than this, it gets the whole log. */
const maxTail = 100_000_000
/** How many messages `findTail` reads beyond the requested tail on its first try, to find a safe start timestamp. */
const firstMargin = 100

/**
 * Finds the position where the last `tail` messages of a log begin, and counts those that the client wants.
 * The messages are not buffered. Like dockerd, `tail` counts both stdout and stderr, even if the client wants only one.
 */
async function findTail(
  read: ReadLog,
  options: LogOptions,
  tail: number,
  signal: AbortSignal,
): Promise<{ readonly position: LogPosition; readonly count: number }> {
  const all = { sinceNs: sinceNs(options), skip: 0 }
  if (tail > maxTail) return { position: all, count: tail }
  for (let margin = firstMargin; ; margin *= 10) {
    const asked = tail + margin
    let firstNs: bigint | undefined
    /**
     * The start timestamp: the first one we read that is later than `firstNs`. `firstNs` itself would be unsafe,
     * because the engine's `tail` may have cut off some messages with that timestamp.
     */
    let markNs: bigint | undefined
    /**
     * `seen` counts all messages read, and `before` those older than `markNs`. In both, `count` covers stdout and
     * stderr, and `selected` only the streams that the client asked for.
     */
    const before = { count: 0, selected: 0 }
    const seen = { count: 0, selected: 0 }
    // A ring buffer over the last `tail` messages: 1 if the client asked for the message's stream.
    const last = new Uint8Array(tail)
    for await (const messages of read(
      { ...options, stdout: true, stderr: true, follow: false, tail: asked },
      signal,
    )) {
      for (const { timestampNs, stream } of messages) {
        const selected = options[stream] ? 1 : 0
        firstNs ??= timestampNs
        if (markNs === undefined && timestampNs > firstNs) markNs = timestampNs
        if (markNs === undefined || timestampNs < markNs) {
          before.count++
          before.selected += selected
        }
        if (tail > 0) last[seen.count % tail] = selected
        seen.count++
        seen.selected += selected
      }
    }
    const count = last.subarray(0, seen.count).reduce((sum, selected) => sum + selected, 0)
    const skip = seen.selected - count
    // Fewer messages than requested means that the engine returned the whole log.
    if (seen.count < asked || signal.aborted) return { position: { ...all, skip }, count }
    if (markNs !== undefined && before.count <= seen.count - tail)
      return { position: { sinceNs: markNs, skip: skip - before.selected }, count }
  }
}

/**
 * Yields a log from the start of its last `tail` messages. Without `follow`, it stops after those messages, because it
 * might never reach the end of a busy container's log.
 * @param onBegin receives the position of the first message, for resuming later.
 */
export async function* readTail(
  read: ReadLog,
  options: LogOptions,
  tail: number,
  onBegin: (position: LogPosition) => void,
  signal: AbortSignal,
): AsyncGenerator<readonly LogMessage[], void, undefined> {
  const { position, count } = await findTail(read, options, tail, signal)
  onBegin(position)
  let left = options.follow ? Infinity : count
  if (left === 0) return
  for await (const messages of readFrom(read, options, position, signal, tail)) {
    yield messages.slice(0, left)
    left -= messages.length
    if (left <= 0) return
  }
}

/**
 * Reads a log from the given position. Looks for the position in the latest messages first, because engines serve
 * `tail` quickly but must scan the whole log for `since`.
 * @param behind how many messages follow the position, if `findTail` has just found it.
 */
export async function* readFrom(
  read: ReadLog,
  { follow, stdout, stderr }: LogOptions,
  { sinceNs: fromNs, skip }: LogPosition,
  signal: AbortSignal,
  behind?: number,
): AsyncGenerator<readonly LogMessage[], void, undefined> {
  const options = { follow, stdout, stderr }
  const sinceMs = Number(fromNs / 1_000_000n)
  const near = nearMessages.map((count) => ({ ...options, tail: (behind ?? 0) + count }))
  // A tail reaches back far enough if its first message is older than `reachNs`. Timestamps can be slightly out of
  // order, so leave a margin. Use no margin right after `findTail`, which used none either. A burst of output could put
  // the whole log inside the margin, and then every tail would be too short.
  const reachNs = behind === undefined ? fromNs - logReorderWindowNs : fromNs
  const attempts = sinceMs === 0 ? [options] : [...near, { ...options, sinceMs }]
  for (const [index, attempt] of attempts.entries()) {
    let reachesBack = index === attempts.length - 1
    let toSkip = skip
    for await (const messages of read(attempt, signal)) {
      reachesBack ||= (messages[0]?.timestampNs ?? fromNs) < reachNs
      if (!reachesBack) break
      const rest = messages.filter(({ timestampNs }) => timestampNs >= fromNs && toSkip-- <= 0)
      if (rest.length > 0) yield rest
    }
    if (reachesBack || signal.aborted) return
  }
}
