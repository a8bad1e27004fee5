import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'

/** Bytes to stream between minor garbage collections. Well below the growth that makes V8 start a full collection. */
const collectEveryBytes = 2 * 1024 * 1024

let uncollectedBytes = 0
let collect: ((options: { type: 'minor' }) => void) | undefined

/**
 * Frees the buffers of a bulk stream early. Call it for each chunk.
 *
 * A stream allocates many buffers but few objects, so V8 does not trigger a cheap minor collection. It reacts to the
 * growing memory with full collections, which took half of the CPU time of an image copy. Their cost grows with the
 * heap.
 */
export function collectBuffers(streamedBytes: number): void {
  uncollectedBytes += streamedBytes
  if (uncollectedBytes < collectEveryBytes) return
  uncollectedBytes = 0
  if (collect === undefined) {
    // `--expose-gc` takes effect only in new contexts.
    setFlagsFromString('--expose-gc')
    collect = runInNewContext('gc') as NonNullable<typeof collect>
  }
  collect({ type: 'minor' })
}
