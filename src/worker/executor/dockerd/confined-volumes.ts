// A deployer is a user who may deploy only certain stacks, and must not gain access to the host or to other stacks. The
// services of a deployer are called confined, and have the label `confinedLabel`.
import type { EngineVolume } from '../../../client/responses.js'
import { ignoring } from '../../../env/expected-errors.js'
import { confinedLabel, isNamedAfter } from '../../../model/access/access.js'
import { isPlainVolume } from '../../../model/volumes/local-volumes.js'
import { composeProjectLabel } from '../../../model/stacks/container-names.js'
import { stackLabel } from '../../../model/stacks/stack.js'
import { boundPath } from '../../engine/host-paths.js'
import type { ContainerCreateBody } from '../../engine/types.js'
import { TaskError, type AssignedTask } from '../interface.js'
import type { EngineApi } from '../../engine/api.js'

/**
 * Checks the volumes of a deployer's task, and does nothing for other tasks. The managers have checked the spec, but a
 * volume that already exists keeps its own driver and options, which may mount any path of the host.
 * @throws {TaskError} if the task may not mount one of the volumes.
 */
export async function checkConfinedVolumes(
  api: Pick<EngineApi, 'inspectVolume'>,
  { serviceAnnotations: { labels } }: AssignedTask,
  { HostConfig }: ContainerCreateBody,
  signal: AbortSignal,
): Promise<void> {
  const stack = labels[stackLabel]
  if (labels[confinedLabel] === undefined || stack === undefined) return
  for (const { Type, Source: name = '', ReadOnly, VolumeOptions } of HostConfig?.Mounts ?? []) {
    // Skip mounts that name a driver or options. Only an administrator can have put those into the spec.
    const { Name: driver, Options = {} } = VolumeOptions?.DriverConfig ?? {}
    if (Type !== 'volume' || name === '' || !isPlainVolume({ Driver: driver || 'local', Options })) continue
    const volume = await api.inspectVolume(name, signal).catch(ignoring('NotFound'))
    if (volume === undefined) continue
    const fault = findVolumeFault(volume, stack, ReadOnly)
    if (fault === undefined) continue
    throw new TaskError(
      `volume ${name} exists on this node ${fault}, so a deployer's service may not mount it: choose another name`,
    )
  }
}

type VolumeFacts = Pick<EngineVolume, 'Name' | 'Driver' | 'Options' | 'Labels'>

/** Returns why a deployer of the stack may not reach an existing volume, as the end of a sentence, or undefined. */
export function findVolumeFault(volume: VolumeFacts, stack: string, isReadOnly = false): string | undefined {
  return isNamedAfter(stack, volume.Name)
    ? findOwnVolumeFault(volume, stack)
    : findGrantedVolumeFault(volume, isReadOnly)
}

/** Checks a volume that is named after the deployer's stack. Returns why the task may not mount it, or undefined. */
function findOwnVolumeFault(volume: VolumeFacts, stack: string): string | undefined {
  const owner = volume.Labels?.[stackLabel] ?? volume.Labels?.[composeProjectLabel] ?? stack
  if (owner !== stack) return 'for another stack'
  return isPlainVolume(volume) ? undefined : 'with a driver or options'
}

/**
 * Checks a volume that an administrator has granted to a deployer. It may be on a file server or use a plugin, but must
 * not be a host directory in which the deployer could plant symbolic links.
 */
function findGrantedVolumeFault(volume: VolumeFacts, isReadOnly: boolean): string | undefined {
  const isHostDirectory = boundPath(volume) !== undefined || volume.Options?.['type'] === 'overlay'
  return isHostDirectory && !isReadOnly ? 'as a writable directory of the host' : undefined
}
