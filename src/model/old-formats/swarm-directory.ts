import { join } from 'node:path'
import type { Files } from '../../env/io.js'

/** Converts the files in `DATA_ROOT/swarm`. It is safe to interrupt, and to run again. */
export async function upgradeSwarmDirectory(files: Files, directory: string): Promise<void> {
  // The blob store deletes the blobs of all images that its index does not list.
  const oldIndex = join(directory, 'images/held')
  const index = join(directory, 'images/index')
  for (const name of files.list(oldIndex)) {
    if (files.size(join(index, name)) !== undefined) continue
    files.makeDirectory(index)
    await files.rename(join(oldIndex, name), join(index, name))
    await files.syncDirectory(index)
  }
  await files.remove(oldIndex)
  // This was the ballast, which the node writes again under its new name.
  await files.remove(join(directory, 'reserve'))
}
