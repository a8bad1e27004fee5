import type { Env } from '../../../src/env/env.js'
import { WorkQueue } from '../../../src/env/work-queue.js'
import type { LoopContext, LoopFactory } from '../../../src/manager/loop/loop.js'
import { Work } from '../../../src/manager/loop/work.js'
import type { Store } from '../../../src/store/store.js'

/** Returns a context whose queues cause no ticks, and the queues that were created with it. */
export function manualContext(
  env: Env,
  store: Store,
): LoopContext & { readonly queues: readonly WorkQueue[] } {
  const queues: WorkQueue[] = []
  const newQueue: LoopContext['newQueue'] = (backoff) => {
    const queue = new WorkQueue(env, () => undefined, backoff)
    queues.push(queue)
    return queue
  }
  return { env, store, newQueue, readEach: (_table, objects, read) => objects.forEach(read), queues }
}

/** Starts a loop that sees all changes, but ticks only when the test says so. */
export function manualLoop(factory: LoopFactory, env: Env, store: Store) {
  const context = manualContext(env, store)
  const loop = factory(context)
  const unwatch = store.watch(({ changes }) => changes.forEach((change) => loop.onChange(change)))
  return {
    name: loop.name,
    completer: loop,
    get hasWork() {
      return context.queues.some(({ size }) => size > 0)
    },
    async tick(signal = new AbortController().signal) {
      const work = new Work(store, signal)
      await loop.tick(work)
      await work.end()
    },
    stop() {
      unwatch()
      for (const queue of context.queues) queue.stop()
    },
  }
}
