import { keepsVolumes, keptTargets, withKeptVolumes } from '../compose/files/kept-volumes.js'
import type { DeployedService } from '../compose/files/on-node.js'
import { errorText } from '../../model/errors.js'
import { usesLocalImage } from '../../model/local-images.js'
import type { ServiceSpec } from '../../model/spec/index.js'
import { imageOf } from './choose-image.js'
import type { ManagerImages } from './manager-images.js'

/** A pull that takes longer is announced. */
const quietPullMs = 3000

/** The paths in an image's `VOLUME`, or why they are unknown. */
export type ImageVolumes = { readonly paths: readonly string[] } | { readonly failure: string }

/** Reads the volumes of the services' images on the manager, which pulls the images that it lacks. By image. */
export async function readImageVolumes(
  images: ManagerImages,
  services: readonly ServiceSpec[],
): Promise<ReadonlyMap<string, ImageVolumes>> {
  const read = async (name: string): Promise<ImageVolumes> => {
    if ((await images.find(name)) === undefined) {
      const notice = setTimeout(() => console.error(`Pulling ${name} to read its volumes`), quietPullMs)
      const failure = await images.pull(name).finally(() => clearTimeout(notice))
      if (failure !== undefined) return { failure }
    }
    return { paths: Object.keys((await images.find(name))?.Config?.Volumes ?? {}) }
  }
  const names = [...new Set(services.filter(keepsVolumes).map(referenceOf))]
  // A manager can deploy while its own engine is away.
  const tryRead = (name: string) => read(name).catch((error: unknown) => ({ failure: errorText(error) }))
  return new Map(await Promise.all(names.map(async (name) => [name, await tryRead(name)] as const)))
}

/**
 * Keeps the anonymous volumes of a service across updates.
 * @param isUnchanged whether the service would keep its tasks without this.
 */
export async function keepVolumes(
  spec: ServiceSpec,
  volumes: ReadonlyMap<string, ImageVolumes>,
  deployed: readonly DeployedService[],
  isUnchanged: (name: string) => Promise<boolean>,
): Promise<{ readonly spec: ServiceSpec; readonly notes: readonly string[] }> {
  const { Name: name = '' } = spec
  const before = deployed.find((service) => service.spec.Name === name)?.spec
  const keptBefore = keptTargets(before ?? {})
  const found = volumes.get(referenceOf(spec)) ?? { paths: [] }
  const kept = withKeptVolumes(spec, 'paths' in found ? found.paths : keptBefore)
  const targets = keptTargets(kept)
  if (before !== undefined && keptBefore.length === 0 && targets.length > 0 && (await isUnchanged(name))) {
    // New volumes would replace the tasks, and so delete the data that they have now.
    const note = `${name}: its next update loses the data in ${targets.join(', ')}. Copy it to a named volume first`
    return { spec, notes: [note] }
  }
  const notes = targets.map((target) =>
    before === undefined || keptBefore.includes(target)
      ? `${name}: each replica keeps its data in ${target} across updates`
      : `${name}: its new tasks start without the data that is in ${target} now. Later updates keep the data there`,
  )
  if ('failure' in found)
    notes.push(
      `${name}: an update may lose data in a VOLUME of its image, which the manager cannot pull: ${found.failure}`,
    )
  return { spec: kept, notes }
}

/** The digest of a local image is that of its config, which neither engines nor registries know under the name. */
function referenceOf(spec: ServiceSpec): string {
  return usesLocalImage(spec.Labels) ? imageOf(spec).replace(/@.*/, '') : imageOf(spec)
}
