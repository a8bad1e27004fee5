// When a node cannot pull a pinned image (`NAME@DIGEST`), it can get the image from another node that has it. This file
// has both ends: the node that asks the leader, and the node that offers its copy.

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
  let repliedAtMs = env.monotonicMs()
  for (;;) {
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
  const listed = await images.list()
  const isAsked = (name: string) => hashImageName(name) === nameHash
  // The containerd store may list a name with a digest among the tags.
  const findName = ({ digests, tags }: ListedImage) => [...digests, ...tags].find(isAsked)
  const image =
    listed.find((image) => findName(image) !== undefined) ??
    listed.find(({ tags }) => tags.includes(localImageTag(cacheKey, 'pinned')))
  if (image === undefined) return null
  const info = await images.info()
  const readManifest = (digest: string): Buffer | undefined => {
    for (const path of listManifestPaths(files, info, image.id, digest)) {
      const size = sizeIfVisible(files, path)
      if (size !== undefined && size <= maxManifestBytes) return Buffer.from(files.read(path) ?? '')
    }
    return undefined
  }

  const pinnedDigest = findName(image)?.split('@')[1]
  const top = pinnedDigest === undefined ? undefined : readManifest(pinnedDigest)
  if (top === undefined) return { id: image.id, manifests: [] }

  // The index of a multi-platform image refers to one manifest for each platform.
  const manifests = [top]
  for (const digest of listManifests(top)) {
    const manifest = readManifest(digest)
    if (manifest !== undefined) manifests.push(manifest)
  }
  const offered = manifests.slice(0, maxOfferedManifests)
  return { id: image.id, manifests: offered.map((bytes) => bytes.toString('base64')) }
}

/**
 * Returns undefined if the file is inaccessible, as without root. The leader then reports that it cannot verify the
 * image.
 */
function sizeIfVisible(files: Pick<Files, 'size'>, path: string): number | undefined {
  return tryOr(undefined, () => files.size(path))
}
