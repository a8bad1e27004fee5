import { readFileSync, writeFileSync } from 'node:fs'

/**
 * Returns how much each process's peak memory grew during `work`, in MB. Garbage collection lags, so the test must move
 * much more data than the growth that it allows.
 */
export async function growthMb(
  pids: readonly number[],
  work: () => Promise<void>,
): Promise<readonly number[]> {
  // Reset the peak, because a higher one from the start would hide the growth.
  for (const pid of pids) writeFileSync(`/proc/${pid}/clear_refs`, '5')
  const before = pids.map(peakMb)
  await work()
  return pids.map((pid, index) => Math.round(peakMb(pid) - (before[index] ?? 0)))
}

function peakMb(pid: number): number {
  const [, kilobytes = ''] = /VmHWM:\s+(\d+) kB/.exec(readFileSync(`/proc/${pid}/status`, 'utf8')) ?? []
  return Number(kilobytes) / 1024
}
