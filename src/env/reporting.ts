import type { Env } from './env.js'

/** Calls `report` at intervals while `work` runs. Work that ends within the first interval causes no call. */
export async function reportingEvery<T>(
  env: Pick<Env, 'after'>,
  intervalMs: number,
  report: () => void,
  work: Promise<T>,
): Promise<T> {
  const tick = () => {
    report()
    cancel = env.after(intervalMs, tick)
  }
  let cancel = env.after(intervalMs, tick)
  try {
    return await work
  } finally {
    cancel()
  }
}
