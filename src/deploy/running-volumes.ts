import { Type } from 'typebox'
import { anonymousName } from '../model/volumes/local-volumes.js'
import { Shape } from '../model/validation/shape.js'
import type { ServiceSpec } from '../model/spec/index.js'
import { listKeptTargets } from '../compose/files/kept-volumes.js'
import type { DockerClient } from '../client/client.js'
import { getImage } from './choose-image.js'
import { readTimeoutMs, containerName, listTasks } from './tasks.js'

const containerShape = new Shape(
  Type.Object({
    Config: Type.Object({ Volumes: Type.Optional(Type.Union([Type.Object({}), Type.Null()])) }),
    Mounts: Type.Array(Type.Object({ Name: Type.Optional(Type.String()), Destination: Type.String() })),
  }),
)

/**
 * Reads the `VOLUME` paths of a service's image from one of its containers. This is the fallback for when the image
 * itself cannot be pulled or inspected.
 * @returns undefined unless a running task has the same digest.
 * @throws the errors of `DockerClient`.
 */
export async function readRunningVolumes(
  api: Pick<DockerClient, 'json' | 'read'>,
  spec: ServiceSpec,
): Promise<readonly string[] | undefined> {
  const { Name = '' } = spec
  if (!getImage(spec).includes('@')) return undefined
  const task = (await listTasks(api, { service: [Name] })).find(
    ({ Spec, Status }) => Status.State === 'running' && Spec.ContainerSpec?.Image === getImage(spec),
  )
  if (task === undefined) return undefined
  const path = `/containers/${containerName(Name, task)}/json`
  const { Config, Mounts } = await api.read(containerShape, 'GET', path, {
    signal: AbortSignal.timeout(readTimeoutMs),
  })
  if (Config.Volumes) return Object.keys(Config.Volumes)
  // Some engines leave `Config.Volumes` empty. Each `VOLUME` that the user has not mounted is then either a volume that
  // Skep has named, or an anonymous volume of the container.
  return [
    ...listKeptTargets({ Name, TaskTemplate: task.Spec }),
    ...Mounts.flatMap((mount) => (anonymousName.test(mount.Name ?? '') ? mount.Destination : [])),
  ]
}
