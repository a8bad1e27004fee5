import type { Env } from '../env/env.js'
import { errorText } from '../model/errors.js'

const checkEveryMs = 2000
/** A process whose event loop works for less time between two checks is at rest. */
const restingWorkMs = 200
const minGrowthBytes = 6 * 1024 * 1024
/** The first collection empties pages, and the second one gives them back. */
const collections = 2
/** The end of a collection stops the event loop, for longer with a larger heap. Such a heap is left to V8. */
const maxOldHeapBytes = 96 * 1024 * 1024

/** The trimmer measures and frees memory through these calls. */
export interface ProcessMemory {
  /** For how long the event loop has worked since the start. */
  workMs(): number
  residentBytes(): number
  /** Size of the objects that have survived a collection. */
  oldHeapBytes(): number
  /** Starts a collection that shrinks the heap. It runs in the background. */
  shrinkHeap(): Promise<void>
  /** Gives the free pages of `malloc` back to the kernel. */
  trimMalloc(): Promise<void>
}

/**
 * Gives memory back after a burst of work. V8 and `malloc` keep what they needed at the peak, which is twice what a small
 * node needs at rest. Small limits for the heap would slow every burst. Takes one step at each check, and only at rest.
 * @returns a function that stops it.
 */
export function trimAtRest(env: Env, memory: ProcessMemory): () => void {
  let workMs = memory.workMs()
  let trimmedBytes = 0
  let collected = 0

  async function step(): Promise<void> {
    if (collected === 0) {
      const bytes = memory.residentBytes()
      trimmedBytes = Math.min(trimmedBytes, bytes)
      if (bytes - trimmedBytes < minGrowthBytes || memory.oldHeapBytes() > maxOldHeapBytes) return
    }
    collected = (collected + 1) % (collections + 1)
    await (collected === 0 ? memory.trimMalloc() : memory.shrinkHeap())
    trimmedBytes = memory.residentBytes()
  }

  function check(): void {
    cancel = env.after(checkEveryMs, check)
    const beforeMs = workMs
    workMs = memory.workMs()
    if (workMs - beforeMs >= restingWorkMs) return
    step().catch((error: unknown) => {
      env.log.debug({ err: errorText(error) }, 'cannot give unused memory back on this host')
      trimmedBytes = Number.POSITIVE_INFINITY
    })
  }

  let cancel = env.after(checkEveryMs, check)
  return () => cancel()
}
