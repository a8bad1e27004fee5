import { sleep, type Env } from '../../../env/env.js'
import { tryOr } from '../../../env/expected-errors.js'
import type { Files } from '../../../env/io.js'
import { isTransient } from '../../../model/errors.js'
import { localImageTag } from '../../../model/images/local-images.js'
import { listManifests, hashImageName } from '../../../model/images/pinned-images.js'
import { formatProgress } from '../../../model/images/pull-progress.js'
import { formatBytes } from '../../../model/text/units.js'
import { maxOfferedManifests, type ImageOffer, type RequestState } from '../calls.js'
import { listManifestPaths } from '../../../worker/engine/directories.js'
import type { EngineImages, ListedImage } from './engine-images.js'
import { maxManifestBytes } from './manifest.js'

/** How long a request retries while there is no leader. This is enough for an election. */
const leaderlessMs = 30_000
const retryMs = 500

/**
 * Asks the leader for an image until the engine has it.
 * @returns the digest of its config, or undefined if no node has it.
 */
export async function requestImage(
  env: Env,
  ask: () => Promise<RequestState>,
  signal: AbortSignal,
  onProgress?: (text: string) => void,
): Promise<string | undefined> {
  for (let repliedAtMs = env.monotonicMs(); ;) {
    try {
      const { state, image, doneBytes, totalBytes } = await ask()
      if (state !== 'running') return image
      onProgress?.(totalBytes > 0 ? formatProgress(doneBytes, totalBytes) : formatBytes(doneBytes))
      repliedAtMs = env.monotonicMs()
    } catch (error) {
      if (!isTransient(error) || env.monotonicMs() - repliedAtMs > leaderlessMs) throw error
      await sleep(env, retryMs, signal)
    }
  }
}

/** Finds a pinned image in the engine, with the registry's manifests that prove its content. */
export async function buildOffer(
  files: Pick<Files, 'read' | 'size'>,
  images: Pick<EngineImages, 'list' | 'info'>,
  { nameHash, cacheKey }: { readonly nameHash: string; readonly cacheKey: string },
): Promise<ImageOffer | null> {
  const all = await images.list()
  const isAsked = (name: string) => hashImageName(name) === nameHash
  // The containerd store may list a name with a digest among the tags.
  const findName = ({ digests, tags }: ListedImage) => [...digests, ...tags].find(isAsked)
  const image =
    all.find((image) => findName(image) !== undefined) ??
    all.find(({ tags }) => tags.includes(localImageTag(cacheKey, 'pinned')))
  if (image === undefined) return null
  const info = await images.info()
  const read = (digest: string | undefined): Buffer[] =>
    (digest === undefined ? [] : listManifestPaths(files, info, image.id, digest))
      .filter((path) => (sizeIfVisible(files, path) ?? Infinity) <= maxManifestBytes)
      .slice(0, 1)
      .map((path) => Buffer.from(files.read(path) ?? ''))
  const top = read(findName(image)?.split('@')[1])
  const manifests = [...top, ...top.flatMap(listManifests).flatMap(read)].slice(0, maxOfferedManifests)
  return { id: image.id, manifests: manifests.map((bytes) => bytes.toString('base64')) }
}

/**
 * Returns undefined if the file is inaccessible, as without root. The leader then reports that it cannot verify the
 * image.
 */
function sizeIfVisible(files: Pick<Files, 'size'>, path: string): number | undefined {
  return tryOr(undefined, () => files.size(path))
}
