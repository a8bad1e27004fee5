// After an update, a task takes over an anonymous volume only where its image ships no files. The engine never refills
// a volume, so the task would otherwise run the code or the settings of the former image.
import type { AnonymousVolume } from '../../../model/objects.js'
import { findMountAt } from '../../../model/volumes/service-data.js'
import type { EngineApi } from '../../engine/api.js'
import { findShippedPaths, removeProbe } from '../../engine/image-probe.js'
import type { AssignedTask } from '../interface.js'

/** Returns the offered volumes at whose paths a new volume would be empty. */
export async function acceptOfferedVolumes(
  api: EngineApi,
  task: AssignedTask,
  image: string,
  signal: AbortSignal,
): Promise<readonly AnonymousVolume[]> {
  const offered = task.assignment?.offered ?? []
  const paths = offered
    .map(({ target }) => target)
    .filter((target) => findMountAt({ TaskTemplate: task.spec }, target)?.VolumeOptions?.NoCopy !== true)
  if (paths.length === 0) return offered
  const probe = { name: probeName(task), image, paths, isPodman: api.engine.kind === 'podman' }
  const shipped = await findShippedPaths(api, probe, signal)
  return offered.filter(({ target }) => !shipped.includes(target))
}

/** Removes the task's probe, which is left behind if skepd exits during `acceptOfferedVolumes`. */
export async function removeImageProbe(api: EngineApi, task: AssignedTask): Promise<void> {
  if (task.assignment?.offered !== undefined) await removeProbe(api, probeName(task))
}

const probeName = ({ id }: AssignedTask) => `skep-probe-${id}`
