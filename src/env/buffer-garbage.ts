import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'

/** Bytes to stream between minor garbage collections. Well below the growth that makes V8 start a full collection. */
const collectEveryBytes = 2 * 1024 * 1024

let uncollectedBytes = 0
let collect: ((options: { type: 'minor' }) => void) | undefined

/**
 * Triggers a minor garbage collection now and then while streaming bulk data. Call it for each chunk.
 *
 * A stream allocates large buffers but few objects, which does not trigger V8's cheap minor collection. V8 runs full
 * collections instead, which cost more as the heap grows. They once took half the CPU time of an image copy.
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
