import { Worker } from 'node:worker_threads'

/** The seeds that one thread runs: every `step`th from `first` up to, but excluding, `end`. */
export interface SeedShare {
  readonly first: number
  readonly end: number
  readonly step: number
}

/**
 * Runs `script` in threads. Each finds its share of the seeds, and `data`, in `workerData`. Resolves with the messages
 * of all threads. Rejects with the first failure, which names its seed.
 * @param threads the number of threads. Each one loads and optimizes the code again, which costs as much as a short run.
 */
export async function playSeeds(
  script: URL,
  firstSeed: number,
  count: number,
  data: Readonly<Record<string, unknown>> = {},
  threads = 1,
): Promise<readonly unknown[]> {
  const step = Math.max(1, Math.min(threads, count))
  const messages: unknown[] = []
  const workers = Array.from({ length: step }, (_, share) => {
    const own: SeedShare = { first: firstSeed + share, end: firstSeed + count, step }
    const worker = new Worker(script, { workerData: { ...data, ...own } })
    worker.on('message', (message) => messages.push(message))
    return worker
  })
  const ended = workers.map(
    (worker) =>
      new Promise<void>((resolve, reject) => {
        worker.once('error', reject)
        worker.once('exit', () => resolve())
      }),
  )
  try {
    await Promise.all(ended)
  } finally {
    await Promise.all(workers.map((worker) => worker.terminate()))
  }
  return messages
}
