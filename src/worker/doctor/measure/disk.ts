import { open, rm, statfs } from 'node:fs/promises'
import { join } from 'node:path'
import type { Env } from '../../../env/env.js'
import type { Facts } from '../facts.js'

export async function freeSpace(path: string): Promise<Facts['space']> {
  const { bavail, bsize } = await statfs(path)
  return { path, freeBytes: bavail * bsize }
}

const writes = 20
/** As much as a small change of the swarm takes in the log. */
const writeBytes = 4096

/** How long writes to the disk take, as the raft log makes them. */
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
