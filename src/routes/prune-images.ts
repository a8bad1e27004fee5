import { tolerating } from '../client/client.js'
import { imageRemovalShape, type ImageSummary } from '../client/responses.js'
import { Filters } from '../model/filters.js'
import { EngineApi, fullId } from '../worker/engine/api.js'
import type { RouteContext } from './context.js'
import { findNeededImages, listImageNames } from './needed-objects.js'

/**
 * Removes the unused images except those that services need, and responds like a prune. An engine's own prune cannot
 * skip an image.
 * @returns undefined, and removes nothing, if the engine's prune would harm no service.
 * Behaviour: moby daemon/images, ImagesPrune.
 */
export async function pruneAroundNeededImages(
  context: RouteContext,
  query: { readonly filters?: string | undefined },
): Promise<object | undefined> {
  const api = new EngineApi(context.backend.engine)
  const filters = Filters.parse(query, ['dangling', 'label', 'label!', 'until'])
  const includesTagged = filters.flag('dangling') === false
  const used = new Set((await api.listContainers()).map(({ ImageID = '' }) => fullId(ImageID)))
  const isUsed = ({ Id }: ImageSummary) => used.has(fullId(Id))
  const matching = (await api.listImages()).filter(
    ({ RepoTags, Labels }) =>
      (includesTagged || listImageNames(RepoTags).length === 0) && filters.selectsLabels(Labels),
  )
  // An engine removes all tags but one even from an image in use.
  const atRisk = matching.filter((image) => !isUsed(image) || listImageNames(image.RepoTags).length > 1)
  const needed = new Set(await findNeededImages(context, atRisk))
  if (needed.size === 0) return undefined

  const untilMs = filters.untilMs(context.env.nowMs())
  const isOld = ({ Created = 0 }: ImageSummary) => Created * 1000 <= untilMs
  const chosen = matching.filter((image) => !isUsed(image) && !needed.has(image) && isOld(image))
  if (chosen.length === 0) return { ImagesDeleted: null, SpaceReclaimed: 0 }
  const bytesBefore = await measureImages(api)
  const ImagesDeleted: object[] = []
  for (const { Id, RepoTags, RepoDigests } of chosen) {
    // Only an image with at most one name can be removed by its ID without force.
    for (const name of [...listImageNames(RepoTags), ...listImageNames(RepoDigests), Id]) {
      const removal = api.read(imageRemovalShape, 'DELETE', `/images/${name}`)
      ImagesDeleted.push(...((await tolerating([404, 409], removal)) ?? []))
    }
  }
  return { ImagesDeleted, SpaceReclaimed: Math.max(0, bytesBefore - (await measureImages(api))) }
}

/** Returns the bytes of all images. Podman has no total that counts shared layers once. */
async function measureImages(api: EngineApi): Promise<number> {
  const { LayersSize = 0, Images } = await api.diskUsage(undefined, 'image')
  if (api.engine.kind !== 'podman') return LayersSize
  return (Images ?? []).reduce((sum, { Size = 0 }) => sum + Size, 0)
}
