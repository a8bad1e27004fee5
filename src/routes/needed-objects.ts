// Finds the volumes and images of this node's engine that services need, so that Docker's commands do not delete them.
// The leader knows. If it does not respond, this node keeps whatever its own disk and tasks cannot rule out.
import { existsSync } from 'node:fs'
import type { EngineVolume, ImageSummary } from '../client/responses.js'
import { splitIntoChunks } from '../env/chunks.js'
import { inTime } from '../env/deadline.js'
import { imageKey } from '../model/images/image-reference.js'
import { anonymousName, isPlainVolume, listTaskMounts } from '../model/volumes/local-volumes.js'
import { isDeclaredScratch } from '../model/volumes/mount-kinds.js'
import { isSetAside, isStagingVolume } from '../model/volumes/volume-move.js'
import {
  maxNeededNames,
  type NeededObjects,
  type NeededQuery,
  type NeededVolume,
} from '../wire/calls/prune-call.js'
import { readMarker } from '../worker/data/marker-attribute.js'
import type { SwarmBackend } from './backend.js'
import type { RouteContext } from './context.js'

type Context = Pick<RouteContext, 'env' | 'backend'>

const leaderTimeoutMs = 3000

/** Whether this host's engine may have something of a swarm. True also for a manager that is locked. */
export const isInSwarm = (swarm: SwarmBackend): boolean => swarm.status().state !== 'inactive'

export async function findNeededVolumes(
  context: Context,
  volumes: readonly EngineVolume[],
): Promise<readonly NeededVolume[]> {
  // A local volume with options only points to files elsewhere, and its removal deletes none.
  const owning = volumes.filter((volume) => volume.Driver !== 'local' || isPlainVolume(volume))
  const names = owning.map(({ Name }) => Name)
  const replies = await askLeader(context, names, (chunk) => ({ volumes: chunk, images: [] }))
  if (replies !== undefined) return replies.flatMap((reply) => reply.volumes)

  const { swarm } = context.backend
  const ofTasks = listVolumesOfTasks(swarm)
  const needed: NeededVolume[] = []
  for (const volume of owning) {
    const { Name: name } = volume
    if (!ofTasks.has(name) && !(await mayHaveData(swarm, volume))) continue
    const refusal = `volume ${name} may have the data of a service, and no manager responds to confirm that it is unused: try again when the swarm has a leader`
    needed.push({ name, refusal })
  }
  return needed
}

/** Returns the images that a service names without a digest. Such an image may exist in no registry. */
export async function findNeededImages(
  context: Context,
  images: readonly ImageSummary[],
): Promise<readonly ImageSummary[]> {
  const listKeys = (image: ImageSummary) => [image.Id, ...listImageNames(image.RepoTags)].map(imageKey)
  const replies = await askLeader(context, images.flatMap(listKeys), (chunk) => ({
    volumes: [],
    images: chunk,
  }))
  const { engine, swarm } = context.backend
  const needed = new Set(
    replies?.flatMap((reply) => reply.images) ??
      Array.from(swarm.tasks ?? [], ({ task }) => imageKey(task.spec.ContainerSpec?.Image ?? '')),
  )
  // Podman gives a build a digest too, and the containerd store gives each image its own ID as one.
  const mayBeBuild = ({ Id, RepoTags, RepoDigests }: ImageSummary) =>
    listImageNames(RepoTags).length > 0 &&
    (engine.kind === 'podman' || listImageNames(RepoDigests).every((name) => name.endsWith(Id)))
  return images.filter(
    (image) => listKeys(image).some((key) => needed.has(key)) || (!replies && mayBeBuild(image)),
  )
}

/** Leaves out the placeholder with which older engines list an image that has no name. */
export function listImageNames(names: ImageSummary['RepoTags']): readonly string[] {
  return (names ?? []).filter((name) => !name.includes('<none>'))
}

/** Returns undefined if the leader does not respond, or is too old for the question. */
async function askLeader(
  { env, backend: { swarm } }: Context,
  names: readonly string[],
  toQuery: (names: string[]) => NeededQuery,
): Promise<readonly NeededObjects[] | undefined> {
  if (names.length === 0) return []
  await swarm.settled()
  await swarm.resumeForRemoval?.()
  const replies: NeededObjects[] = []
  for (const chunk of splitIntoChunks(names, maxNeededNames)) {
    const asked = swarm.findNeeded?.(toQuery([...chunk])).catch((error: unknown) => {
      env.log.warn({ err: error }, 'cannot ask the leader what services need; keeping all that they may need')
      return undefined
    })
    const reply = asked && (await inTime(env, leaderTimeoutMs, asked))
    if (reply === undefined) return undefined
    replies.push(reply)
  }
  return replies
}

/** Lists the volumes of this node's tasks, also of those that have ended, except declared scratch. */
function listVolumesOfTasks({ tasks = [] }: SwarmBackend): ReadonlySet<string> {
  const names = new Set<string>()
  for (const { task, status } of tasks) {
    const volumes = [
      ...listTaskMounts(task).map(({ source, target }) => ({ name: source, target })),
      ...(status.container?.volumes ?? []),
      ...(task.assignment?.inherited ?? []),
      ...(task.assignment?.offered ?? []),
      ...(task.keptVolumes ?? []),
    ]
    for (const { name, target } of volumes)
      if (!isDeclaredScratch({ Labels: task.serviceAnnotations.labels }, target)) names.add(name)
  }
  return names
}

/** Judges a volume that no task of this node mounts. */
async function mayHaveData(swarm: SwarmBackend, volume: EngineVolume): Promise<boolean> {
  const { Name, Mountpoint } = volume
  // A locked node cannot read its tasks.
  if (anonymousName.test(Name)) return swarm.findNeeded === undefined
  if (isSetAside(Name) || isStagingVolume(Name)) return true
  const seesMarker = isPlainVolume(volume) && process.getuid?.() === 0 && existsSync(Mountpoint)
  return !seesMarker || (await readMarker(Mountpoint)) !== undefined
}
