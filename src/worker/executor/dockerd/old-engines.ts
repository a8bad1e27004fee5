import { compareVersions } from '../../../model/api-version.js'
import type { ContainerCreateBody, EngineMount } from '../../engine/types.js'
import type { Mount } from '../../../model/spec/index.js'
import { TaskError } from '../interface.js'

/** Mount options that older engines silently ignore, which would give the container the wrong files or access. */
const mountOptions: readonly {
  readonly what: string
  readonly since: string
  readonly isIn: (mount: Mount) => boolean
}[] = [
  {
    what: 'a mount that is read-only all the way down',
    since: '1.44',
    isIn: ({ BindOptions }) => BindOptions?.ReadOnlyForceRecursive === true,
  },
  {
    what: 'a mount of a part of a volume',
    since: '1.45',
    isIn: ({ VolumeOptions }) => (VolumeOptions?.Subpath ?? '') !== '',
  },
]

/** @throws {TaskError} if an engine with this API version would ignore one of the mounts' options. */
export function checkMountOptions(mounts: readonly Mount[], apiVersion: string): void {
  for (const { what, since, isIn } of mountOptions) {
    if (compareVersions(apiVersion, since) >= 0 || !mounts.some(isIn)) continue
    throw new TaskError(
      `${what} needs an engine with API ${since}, but the engine of this node has ${apiVersion}: upgrade it, or run the service on other nodes`,
    )
  }
}

/** Turns mounts with `CreateMountpoint` into `Binds`, because engines before API 1.42 ignore that option. */
export function withCreatedSources(body: ContainerCreateBody, apiVersion: string): ContainerCreateBody {
  const mounts = body.HostConfig?.Mounts ?? []
  const created = mounts.filter(({ BindOptions }) => BindOptions?.CreateMountpoint === true)
  if (created.length === 0 || compareVersions(apiVersion, '1.42') >= 0) return body
  const Mounts = mounts.filter((mount) => !created.includes(mount))
  return { ...body, HostConfig: { ...body.HostConfig, Mounts, Binds: created.map(toBind) } }
}

function toBind({ Source, Target, ReadOnly, BindOptions }: EngineMount): string {
  const options = [ReadOnly === true ? 'ro' : 'rw', BindOptions?.Propagation].filter(Boolean)
  return `${Source}:${Target}:${options.join(',')}`
}
