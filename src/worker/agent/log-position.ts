import type { Controller } from '../executor/interface.js'
import {
  logDisorderNs,
  sinceNs,
  type LogMessage,
  type LogOptions,
  type LogPosition,
} from '../../model/logs.js'

export type ReadLog = Controller['logs']

/** When a reader resumes, this many of the latest messages are searched first. It has rarely missed more than that. */
const nearMessages = 10_000
/** A request for more messages than this reads the whole log. */
const maxTail = 100_000_000
/** Initial number of extra messages to read before the requested tail, to find a timestamp to start from. */
const firstMargin = 100

/**
 * Finds where the last `tail` messages of a log begin, without buffering it, so that following can start there. Like
 * dockerd, it counts both stdout and stderr messages, even if the reader wants only one stream.
 */
export async function findTail(
  read: ReadLog,
  options: LogOptions,
  tail: number,
  signal: AbortSignal,
): Promise<LogPosition> {
  const all = { sinceNs: sinceNs(options), skip: 0 }
  if (tail > maxTail) return all
  for (let margin = firstMargin; ; margin *= 10) {
    const asked = tail + margin
    let firstNs: bigint | undefined
    /**
     * The second distinct timestamp read. The first is no safe start, because the tail may omit some of its messages.
     */
    let markNs: bigint | undefined
    /**
     * Message counts, for all streams (`count`) and for the requested ones (`selected`). `before` covers the messages
     * before `markNs`, and `seen` covers all that were read.
     */
    const before = { count: 0, selected: 0 }
    const seen = { count: 0, selected: 0 }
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
    const skip = seen.selected - last.reduce((sum, selected) => sum + selected, 0)
    // Fewer messages than requested means that the engine returned the whole log.
    if (seen.count < asked || signal.aborted) return { ...all, skip }
    if (markNs !== undefined && before.count <= seen.count - tail)
      return { sinceNs: markNs, skip: skip - before.selected }
  }
}

/**
 * Yields the last `tail` messages of a log, without following it. Uses the engine's own `tail` option, because
 * searching for the start position would also return newer messages, and may never catch up with a busy container.
 * @param onBegin receives the start position. A reader that resumes there may see messages with the same timestamp
 * again.
 */
export async function* readTail(
  read: ReadLog,
  options: LogOptions,
  tail: number,
  onBegin: (position: LogPosition) => void,
  signal: AbortSignal,
): AsyncGenerator<readonly LogMessage[], void, undefined> {
  if (tail === 0) return
  let hasBegun = false
  for await (const messages of read({ ...options, tail }, signal)) {
    const [first] = messages
    if (!hasBegun && first !== undefined) onBegin({ sinceNs: first.timestampNs, skip: 0 })
    hasBegun = true
    yield messages
  }
}

/**
 * Reads a log from a position. Tries the log's tail first, because engines find that at once but must scan the whole
 * log to find a timestamp.
 */
export async function* readFrom(
  read: ReadLog,
  { follow, stdout, stderr }: LogOptions,
  { sinceNs: fromNs, skip }: LogPosition,
  signal: AbortSignal,
): AsyncGenerator<readonly LogMessage[], void, undefined> {
  const options = { follow, stdout, stderr }
  const sinceMs = Number(fromNs / 1_000_000n)
  const attempts =
    sinceMs === 0
      ? [options]
      : [
          { ...options, tail: nearMessages },
          { ...options, sinceMs },
        ]
  for (const [index, attempt] of attempts.entries()) {
    let reachesBack = index === attempts.length - 1
    let toSkip = skip
    for await (const messages of read(attempt, signal)) {
      reachesBack ||= (messages[0]?.timestampNs ?? fromNs) < fromNs - logDisorderNs
      if (!reachesBack) break
      const rest = messages.filter(({ timestampNs }) => timestampNs >= fromNs && toSkip-- <= 0)
      if (rest.length > 0) yield rest
    }
    if (reachesBack || signal.aborted) return
  }
}
