import { lstatSync, statSync } from 'node:fs'
import { mkdir, rm, rmdir } from 'node:fs/promises'
import { dirname } from 'node:path'
import { wrongState } from '../../../model/errors.js'
import type { EngineVolume } from '../../engine/responses.js'
import { EngineVolumes } from './engine-volumes.js'

/** Names the staging folder of a host path. It lies beside the path, so that a rename can install the copy. */
export const stagingPath = (path: string, id: string): string => `${path}.skep-restore-${id}`

const isStaging = (path: string) => /\.skep-restore-\w+$/.test(path)
const asVolume = (path: string): EngineVolume => ({ Name: path, Driver: 'local', Mountpoint: path })

/** Treats a name that starts with `/` as a volume at that host path. So a restore installs both in the same steps. */
export class VolumesAndPaths extends EngineVolumes {
  /** @throws {SwarmError} FailedPrecondition for a path that a rename cannot replace. */
  override async find(name: string): Promise<EngineVolume | undefined> {
    if (!name.startsWith('/')) return super.find(name)
    const file = lstatSync(name, { throwIfNoEntry: false })
    if (file === undefined) return undefined
    if (!file.isSymbolicLink() && (file.isFile() || file.dev === statSync(dirname(name)).dev))
      return asVolume(name)
    throw wrongState(
      `${name} is a link or a mount point, which Skep cannot replace: restore it with --as, copy the files with 'cp -a', and run 'skep volume use'`,
    )
  }

  /** Creates only the parent of a path, because a rename will put a folder or a file there. */
  override async ensure(name: string, labels: EngineVolume['Labels']): Promise<EngineVolume> {
    if (!name.startsWith('/')) return super.ensure(name, labels)
    await mkdir(isStaging(name) ? name : dirname(name), { recursive: true })
    return asVolume(name)
  }

  /** Deletes files only in a staging folder. */
  override async remove(name: string): Promise<void> {
    if (!name.startsWith('/')) return super.remove(name)
    if (isStaging(name)) await rm(name, { recursive: true, force: true })
    else if ((await this.find(name)) !== undefined) await rmdir(name)
  }
}
