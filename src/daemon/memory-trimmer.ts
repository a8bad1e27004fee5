import type { Env } from '../env/env.js'
import { errorText } from '../model/errors.js'

const checkEveryMs = 2000
/** The process counts as idle if its event loop was busy for less than this time between two checks. */
const restingWorkMs = 200
const minGrowthBytes = 6 * 1024 * 1024
/** Garbage collections per trim: the first empties heap pages, and the second returns them to the kernel. */
const collections = 2
/** Larger heaps are not trimmed, because the final pause of a garbage collection grows with the heap. */
const maxOldHeapBytes = 96 * 1024 * 1024

/** The trimmer measures and frees memory through these calls. */
export interface ProcessMemory {
  /** Total time that the event loop has been busy since the process started. */
  workMs(): number
  residentBytes(): number
  /** Size of the objects that have survived a garbage collection. */
  oldHeapBytes(): number
  /** Starts a background garbage collection that shrinks the heap. */
  shrinkHeap(): Promise<void>
  /** Returns the free pages of `malloc` to the kernel. */
  trimMalloc(): Promise<void>
}

/**
 * Returns memory to the kernel after a burst of work. Otherwise V8 and `malloc` keep their peak size, which is twice
 * what a small idle node needs. A low heap limit would also save memory, but would slow down every burst.
 *
 * It wakes up every `checkEveryMs` and, if the process is idle, does one step of the trimming.
 * @returns a function that stops the trimming.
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
