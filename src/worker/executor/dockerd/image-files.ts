// After an update, a task takes over an anonymous volume only where its image ships no files. The engine never refills
// a volume, so the task would otherwise run the code or the settings of the former image.
import { posix } from 'node:path'
import { tolerating } from '../../../client/client.js'
import { withAnySignal } from '../../../env/any-signal.js'
import { readTar } from '../../../env/tar.js'
import type { AnonymousVolume } from '../../../model/objects.js'
import { findMountAt } from '../../../model/volumes/service-data.js'
import type { EngineApi } from '../../engine/api.js'
import type { AssignedTask } from '../interface.js'

/** Limits the search, because an image can have any number of directories. A larger tree counts as files. */
const maxEntries = 1000

/**
 * Returns the offered volumes at whose paths a new volume would be empty. The API shows an image's files only through a
 * container, so this creates one that never starts, called the probe.
 */
export async function acceptOfferedVolumes(
  api: EngineApi,
  task: AssignedTask,
  Image: string,
  signal: AbortSignal,
): Promise<readonly AnonymousVolume[]> {
  const offered = task.assignment?.offered ?? []
  if (offered.length === 0) return []
  await removeImageProbe(api, task)
  try {
    // Podman fills a volume only at the start. Until then, it shows the image's files in place of a tmpfs.
    const Tmpfs = Object.fromEntries(
      api.engine.kind === 'podman' ? offered.map(({ target }) => [target, '']) : [],
    )
    const body = { Image, Cmd: ['true'], HostConfig: { NetworkMode: 'none', Tmpfs } }
    const id = await api.createContainer(probeName(task), body, signal)
    const accepted: AnonymousVolume[] = []
    for (const volume of offered) {
      const isNeverFilled = findMountAt({ TaskTemplate: task.spec }, volume.target)?.VolumeOptions?.NoCopy
      if (isNeverFilled || !(await hasFiles(api, id, volume.target, signal))) accepted.push(volume)
    }
    return accepted
  } finally {
    await removeImageProbe(api, task)
  }
}

/** Removes the task's probe, which is left behind if skepd exits during `acceptOfferedVolumes`. */
export async function removeImageProbe(api: EngineApi, task: AssignedTask): Promise<void> {
  if (task.assignment?.offered !== undefined) await tolerating([404], api.removeContainer(probeName(task)))
}

const probeName = ({ id }: AssignedTask) => `skep-probe-${id}`

/** Whether a directory has files. Directories, links and placeholders such as an empty `.keep` do not count. */
async function hasFiles(api: EngineApi, id: string, path: string, signal: AbortSignal): Promise<boolean> {
  const over = new AbortController()
  const search = async (either: AbortSignal) => {
    let entries = 0
    const archive = await tolerating([404], api.archive(id, `${path}/.`, either))
    if (archive === undefined) return false
    for await (const { name, sizeBytes, isFile } of readTar(archive)) {
      if (++entries > maxEntries) return true
      if (isFile && (sizeBytes > 0 || !posix.basename(name).startsWith('.'))) return true
    }
    return false
  }
  // The engine locks the container until the download has ended.
  return withAnySignal([signal, over.signal], (either) => search(either).finally(() => over.abort()))
}
