import { performance } from 'node:perf_hooks'
import { promisify } from 'node:util'
import { getHeapSpaceStatistics } from 'node:v8'
import type { ProcessMemory } from './memory-trimmer.js'

/** The value of `v8::MemoryPressureLevel::kModerate`. */
const moderatePressure = 1

/** Binds the two native calls that free memory. Both run in a background thread. */
async function bindCalls() {
  const { default: koffi } = await import('koffi')
  const program = koffi.load(null)
  // A garbage collection triggered from JavaScript blocks the event loop until it is done. To avoid that, signal memory
  // pressure through V8's C++ API (`v8::Isolate`), which Node.js exports for addons.
  const isolate: unknown = program.func('void *_ZN2v87Isolate10GetCurrentEv()')()
  const notify = program.func(
    'void _ZN2v87Isolate26MemoryPressureNotificationENS_19MemoryPressureLevelE(void *, int)',
  )
  return {
    shrinkHeap: () => promisify(notify.async)(isolate, moderatePressure),
    trimMalloc: () => promisify(program.func('int malloc_trim(size_t)').async)(0),
  }
}

let calls: ReturnType<typeof bindCalls> | undefined

/** Measures and frees this process's memory. Freeing needs the koffi FFI library, and `trimMalloc` also needs glibc. */
export const ownMemory: ProcessMemory = {
  workMs: () => performance.eventLoopUtilization().active,
  residentBytes: () => process.memoryUsage.rss(),
  oldHeapBytes: () =>
    getHeapSpaceStatistics()
      .filter(({ space_name }) => !space_name.startsWith('new_'))
      .reduce((sum, { space_used_size }) => sum + space_used_size, 0),
  async shrinkHeap() {
    await (await (calls ??= bindCalls())).shrinkHeap()
  },
  async trimMalloc() {
    await (await (calls ??= bindCalls())).trimMalloc()
  },
}
