import { stat } from 'node:fs/promises'
import type { Mount } from '../../../model/spec/index.js'

/** A container's mount targets, split into directories and files. Only the task's node can tell which is which. */
export interface MountPoints {
  readonly directories: readonly string[]
  readonly files: readonly string[]
}

/** The targets of bind mounts whose source on this node is a file or a socket. */
export async function fileBindTargets(mounts: readonly Mount[]): Promise<readonly string[]> {
  const targets = []
  for (const { Type = 'bind', Source = '', Target = '' } of mounts) {
    // Ignore a missing source, because the engine either reports or creates it.
    const source = Type === 'bind' ? await stat(Source).catch(() => undefined) : undefined
    if (source?.isDirectory() === false) targets.push(Target)
  }
  return targets
}
