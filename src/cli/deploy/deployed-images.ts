// A tag names the last build of one engine. Colleagues and CI build on other engines, so the swarm may run a newer build.
import type { DaemonClient } from '../../client/daemon-client.js'
import type { ImageInspect } from '../../client/responses.js'
import { getImage } from '../../deploy/choose-image.js'
import type { ManagerImages } from '../../deploy/manager-images.js'
import { isSameTag } from '../../model/images/image-reference.js'
import { getLocalDigest } from '../../model/images/local-images.js'
import { isOneOff } from '../../model/services/one-off.js'
import type { ServiceSpec } from '../../model/spec/index.js'
import type { ImageBuild } from '../compose/builds/builds.js'
import { listStackServices } from '../names/index.js'
import { fetchDeployments, type Deployments } from './history.js'

/** Returns the deployed images that are newer than the engine's builds, by their tags. */
export async function findNewerReleases(
  api: DaemonClient,
  stack: string,
  builds: readonly ImageBuild[],
  images: ManagerImages,
): Promise<ReadonlyMap<string, string>> {
  const newer = new Map<string, string>()
  if (builds.length === 0) return newer
  const [services, deployments] = await Promise.all([
    listStackServices(api, stack),
    fetchDeployments(api, stack),
  ])
  const current = services.map(({ spec }) => spec).filter((spec) => !isOneOff(spec))
  for (const { image } of builds) {
    const local = await images.find(image)
    const release = findNewerRelease(image, local, current, deployments)
    if (release !== undefined) newer.set(image, release)
  }
  return newer
}

/**
 * Returns the built image that a stack runs under a tag, unless the engine's is the same one, or was built or tagged
 * after that release.
 * @param current the specs of the stack's services.
 */
function findNewerRelease(
  tag: string,
  local: ImageInspect | undefined,
  current: readonly ServiceSpec[],
  deployments: Deployments,
): string | undefined {
  const releases = current
    .filter((spec) => getLocalDigest(spec) !== undefined && isSameTag(getImage(spec), tag))
    .map((spec) => ({ spec, atMs: findReleaseMs(spec, deployments) }))
  const [newest] = releases.toSorted((a, b) => b.atMs - a.atMs)
  if (newest === undefined || local?.Id === getLocalDigest(newest.spec)) return undefined
  // A build from the cache keeps its time of creation. Podman does not record when it has tagged an image.
  const times = [local?.Created, local?.Metadata?.LastTagTime].map((time) => Date.parse(time ?? ''))
  return times.some((ms) => ms > newest.atMs) ? undefined : getImage(newest.spec)
}

/** Returns when a service last changed to its image. Without a record of that, no build counts as newer. */
function findReleaseMs(spec: ServiceSpec, deployments: Deployments): number {
  let releaseMs: number | undefined
  for (const { stack, setAt } of deployments) {
    const then = stack.services.find(({ Name }) => Name === spec.Name)
    if (getLocalDigest(then) === getLocalDigest(spec)) releaseMs = Date.parse(setAt)
    else if (releaseMs !== undefined) break
  }
  return releaseMs ?? Number.MAX_SAFE_INTEGER
}
