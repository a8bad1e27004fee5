// Lists, stops and removes the containers of this host's tasks during a migration.
import Type, { type Static } from 'typebox'
import { ownValue } from '../../env/own.js'
import { filtersQuery, type ListFilters } from '../../model/filters.js'
import { Shape } from '../../model/validation/shape.js'
import { stringMap } from '../../model/spec/schema.js'
import { driverName } from '../../worker/dataplane/attach/index.js'
import { tolerating } from '../../client/client.js'
import { swarmNetworkIdLabel } from '../../worker/engine/swarm-networks.js'
import { stopTimeoutSeconds } from '../../model/tasks/task-predicates.js'
import { taskIdLabel } from '../../worker/executor/container-config.js'
import type { DockerApi } from '../docker-api.js'
import type { Inventory, MigrationPlan } from '../protocol.js'

const text = Type.String()
const labels = Type.Optional(stringMap())

const ContainerSchema = Type.Object({
  Id: text,
  Names: Type.Array(text),
  /** The image's name, or its ID if that name now points to a different image. */
  Image: text,
  ImageID: text,
  State: text,
  Labels: labels,
  Mounts: Type.Optional(
    Type.Array(Type.Partial(Type.Object({ Type: text, Name: text, Source: text, Destination: text }))),
  ),
})
type ListedContainer = Static<typeof ContainerSchema>

const containersShape = new Shape(Type.Array(ContainerSchema))
const networksShape = new Shape(
  Type.Array(Type.Object({ Id: text, Name: text, Scope: text, Driver: text, Labels: labels })),
)
const volumesShape = new Shape(
  Type.Object({ Volumes: Type.Optional(Type.Array(Type.Object({ Name: text, Driver: text }))) }),
)

const migrationLabel = 'skep.migration'
const serviceIdLabel = 'com.docker.swarm.service.id'
const stopMarginMs = 60_000

/** Lists containers in any state, newest first. */
export const listContainers = (
  engine: DockerApi,
  filters: ListFilters,
): Promise<readonly ListedContainer[]> =>
  engine.get(`/containers/json?all=1&${filtersQuery(filters)}`, containersShape)

export const listNetworks = (engine: DockerApi): Promise<Static<typeof networksShape.schema>> =>
  engine.get('/networks', networksShape)

const taskContainers = (engine: DockerApi) => listContainers(engine, { label: [taskIdLabel] })

/** The engine names anonymous volumes with 64 hexadecimal digits. */
const listAnonymousVolumes = ({ Mounts = [] }: ListedContainer) =>
  Mounts.filter(({ Type, Name = '' }) => Type === 'volume' && /^[0-9a-f]{64}$/.test(Name)).map(
    ({ Name = '', Destination = '' }) => ({ name: Name, target: Destination }),
  )

/** Lists the containers of tasks, and the local volumes. */
export async function readTaskData(
  engine: DockerApi,
): Promise<Pick<Inventory, 'taskContainers' | 'volumes'>> {
  const { Volumes = [] } = await engine.get('/volumes', volumesShape)
  return {
    taskContainers: (await taskContainers(engine)).map((container) => ({
      taskId: container.Labels?.[taskIdLabel] ?? '',
      ...(container.Image === container.ImageID && { imageId: container.ImageID }),
      volumes: listAnonymousVolumes(container),
    })),
    volumes: Volumes.filter(({ Driver }) => Driver === 'local').map(({ Name }) => Name),
  }
}

/**
 * Protects the tasks' anonymous volumes by mounting them in a placeholder container that never starts. Docker Swarm and
 * Skep both delete these volumes along with a task's container, but not while another container mounts them.
 */
export async function protectVolumes(engine: DockerApi, planId: string): Promise<void> {
  const owners = (await taskContainers(engine)).filter(
    (container) => listAnonymousVolumes(container).length > 0,
  )
  const [first] = owners
  if (first === undefined) return
  const Mounts = owners.flatMap(listAnonymousVolumes).map(({ name }, at) => ({
    Type: 'volume',
    Source: name,
    Target: `/held/${at}`,
    VolumeOptions: { NoCopy: true },
  }))
  const body = {
    Image: first.ImageID,
    Entrypoint: ['none'],
    Labels: { [migrationLabel]: planId },
    HostConfig: { NetworkMode: 'none', Mounts },
  }
  await tolerating([409], engine.send('POST', `/containers/create?name=skep-migration-${planId}`, body))
}

/**
 * Removes the placeholder containers that `protectVolumes` created. The volumes survive: the placeholders mount them by
 * name, so the engine does not treat them as anonymous volumes to delete.
 */
export async function releaseVolumes(engine: DockerApi): Promise<void> {
  for (const { Id } of await listContainers(engine, { label: [migrationLabel] }))
    await tolerating([404], engine.send('DELETE', `/containers/${Id}?v=1`))
}

/**
 * Stops and removes all task containers, but keeps their volumes. Stopping them here gives each its full grace period,
 * which a dockerd shutdown would cut short. Removing them frees their names for the containers that replace them.
 */
export async function removeTasks(
  engine: DockerApi,
  graceSeconds: MigrationPlan['graceSeconds'],
): Promise<void> {
  const remove = async ({ Id, Labels }: ListedContainer) => {
    const seconds = ownValue(graceSeconds, Labels?.[serviceIdLabel] ?? '') ?? stopTimeoutSeconds({ spec: {} })
    const timeoutMs = seconds * 1000 + stopMarginMs
    await tolerating([404], engine.send('POST', `/containers/${Id}/stop?t=${seconds}`, undefined, timeoutMs))
    // Ignore 404 and 409, because the swarm agent may be removing the same container.
    await tolerating([404, 409], engine.send('DELETE', `/containers/${Id}?force=1`))
  }
  for (let left = await taskContainers(engine); left.length > 0; left = await taskContainers(engine))
    await Promise.all(left.map(remove))
}

/** Removes the networks that depend on skepd. Docker Swarm cannot start tasks while Skep's `docker_gwbridge` exists. */
export async function removeSkepNetworks(engine: DockerApi): Promise<void> {
  for (const { Id, Driver, Labels } of await listNetworks(engine)) {
    if (Driver !== driverName && Labels?.[swarmNetworkIdLabel] === undefined) continue
    for (const member of await listContainers(engine, { network: [Id], status: ['running'] }))
      await engine.send('POST', `/networks/${Id}/disconnect`, { Container: member.Id, Force: true })
    await tolerating([404], engine.send('DELETE', `/networks/${Id}`))
  }
}
