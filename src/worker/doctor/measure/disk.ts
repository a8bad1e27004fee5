// Measures the free space and the write latency of this node's disks, for `skep doctor`.
import { existsSync, statSync } from 'node:fs'
import { open, rm } from 'node:fs/promises'
import { join } from 'node:path'
import type { Env } from '../../../env/env.js'
import { groupBy } from '../../../env/group-by.js'
import { systemFiles } from '../../../env/system-files.js'
import type { Facts } from '../facts.js'

/** Measures the disks of the directories that this host has. Directories on the same disk count once. */
export function freeSpace(paths: readonly string[]): Facts['space'] {
  const disks = groupBy(
    paths.filter((path) => existsSync(path)),
    (path) => statSync(path).dev,
  )
  return Array.from(disks.values(), ([path]) => ({ ...systemFiles.space(path ?? ''), path: path ?? '' }))
}

const writes = 20
/** Size of each test write, about that of a small entry in the Raft log. */
const writeBytes = 4096

/** Measures the median latency of a synced write, like those of the Raft log. */
export async function syncTime(env: Env, path: string): Promise<Facts['sync']> {
  const file = join(path, 'doctor.tmp')
  const durations: number[] = []
  const handle = await open(file, 'w', 0o600)
  try {
    for (let count = 0; count < writes; count++) {
      const startMs = env.monotonicMs()
      await handle.write(Buffer.alloc(writeBytes, count))
      await handle.datasync()
      durations.push(env.monotonicMs() - startMs)
    }
  } finally {
    await handle.close()
    await rm(file, { force: true })
  }
  return { path, medianMs: durations.toSorted((a, b) => a - b)[writes / 2] ?? 0 }
}
