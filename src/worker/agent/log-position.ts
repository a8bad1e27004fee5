import type { Controller } from '../executor/interface.js'
import {
  logDisorderNs,
  sinceNs,
  type LogMessage,
  type LogOptions,
  type LogPosition,
} from '../../model/logs.js'

export type ReadLog = Controller['logs']

/** More than that a reader who comes back has seldom missed. */
const nearMessages = 10_000
/** A longer tail reads the whole log. */
const mostTail = 100_000_000
/** How many more messages than were asked for are looked at, to find a time before them. */
const firstMargin = 100

/**
 * Where the last `tail` messages of a log begin that is followed. They are counted in both streams, of which the reader
 * may want one: so does dockerd. Nothing of the log is kept meanwhile.
 */
export async function findTail(
  read: ReadLog,
  options: LogOptions,
  tail: number,
  signal: AbortSignal,
): Promise<LogPosition> {
  const all = { sinceNs: sinceNs(options), skip: 0 }
  if (tail > mostTail) return all
  for (let margin = firstMargin; ; margin *= 10) {
    const asked = tail + margin
    let firstNs: bigint | undefined
    /** The first time of which all messages are there. */
    let markNs: bigint | undefined
    /** Messages, and those of them that the reader wants: before that time, all, and the last ones. */
    const before = { count: 0, desired: 0 }
    const seen = { count: 0, desired: 0 }
    const last = new Uint8Array(tail)
    for await (const messages of read(
      { ...options, stdout: true, stderr: true, follow: false, tail: asked },
      signal,
    )) {
      for (const { timestampNs, stream } of messages) {
        const desired = options[stream] ? 1 : 0
        firstNs ??= timestampNs
        if (markNs === undefined && timestampNs > firstNs) markNs = timestampNs
        if (markNs === undefined || timestampNs < markNs) {
          before.count++
          before.desired += desired
        }
        if (tail > 0) last[seen.count % tail] = desired
        seen.count++
        seen.desired += desired
      }
    }
    const skip = seen.desired - last.reduce((sum, desired) => sum + desired, 0)
    // That was the whole log.
    if (seen.count < asked || signal.aborted) return { ...all, skip }
    if (markNs !== undefined && before.count <= seen.count - tail)
      return { sinceNs: markNs, skip: skip - before.desired }
  }
}

/**
 * The last `tail` messages of a log that is not followed, as the engine counts them. A place to begin from would not
 * do: what a container has written since would come, too, and a busy one writes faster than its log is searched.
 * @param onBegin told where that is: another reader goes on there, and may see messages of the same time again.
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
 * Reads a log from a place on. Engines look through a whole log to find a time, but find its end at once: so the end
 * is tried first.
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
