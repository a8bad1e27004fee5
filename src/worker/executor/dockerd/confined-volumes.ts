import { confinedLabel, isNamedAfter } from '../../../model/access.js'
import { hasCode } from '../../../model/errors.js'
import { isPlainVolume } from '../../../model/local-volumes.js'
import { stackLabel } from '../../../model/stack.js'
import type { ContainerCreateBody } from '../../engine/types.js'
import { TaskError, type AssignedTask } from '../interface.js'
import type { EngineApi } from '../../engine/api.js'

/**
 * Checks the volumes that a deployer's task gets by its stack's name. The managers have checked the spec, but an existing
 * volume keeps its own driver and options, which may mount any path of the host.
 * @throws {TaskError}
 */
export async function checkConfinedVolumes(
  api: Pick<EngineApi, 'inspectVolume'>,
  { serviceAnnotations: { labels } }: AssignedTask,
  { HostConfig }: ContainerCreateBody,
  signal: AbortSignal,
): Promise<void> {
  const stack = labels[stackLabel]
  if (labels[confinedLabel] === undefined || stack === undefined) return
  for (const { Type, Source: name = '', VolumeOptions } of HostConfig?.Mounts ?? []) {
    // Only an administrator can name a driver or its options.
    const { Name: driver, Options = {} } = VolumeOptions?.DriverConfig ?? {}
    if (
      Type !== 'volume' ||
      !isNamedAfter(stack, name) ||
      !isPlainVolume({ Driver: driver || 'local', Options })
    )
      continue
    const volume = await api.inspectVolume(name, signal).catch((error: unknown) => {
      if (!hasCode(error, 'NotFound')) throw error
    })
    if (volume === undefined) continue
    const owner: string =
      volume.Labels?.[stackLabel] ?? volume.Labels?.['com.docker.compose.project'] ?? stack
    if (owner === stack && isPlainVolume(volume)) continue
    throw new TaskError(
      `volume ${name} exists on this node ${owner === stack ? 'with a driver or options' : 'for another stack'}, so a deployer's service may not mount it: choose another name`,
    )
  }
}
