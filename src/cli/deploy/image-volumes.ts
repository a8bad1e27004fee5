import { keepsVolumes, keptTargets, withKeptVolumes } from '../compose/files/kept-volumes.js'
import type { DeployedService } from '../compose/files/on-node.js'
import { errorText } from '../../model/errors.js'
import { usesLocalImage } from '../../model/local-images.js'
import type { ServiceSpec } from '../../model/spec/index.js'
import { imageOf } from './choose-image.js'
import type { ManagerImages } from './manager-images.js'

/** If an image pull takes longer than this, the CLI prints a "Pulling ..." message. */
const quietPullMs = 3000

/** The paths that an image declares with `VOLUME`, or the reason why they are unknown. */
export type ImageVolumes = { readonly paths: readonly string[] } | { readonly failure: string }

/**
 * Returns the `VOLUME` paths that each service's image declares, keyed by image. If the manager does not have an image,
 * it pulls the image first.
 */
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
  // Errors are not fatal, because deploying must work even while the manager's own engine is down.
  const tryRead = (name: string) => read(name).catch((error: unknown) => ({ failure: errorText(error) }))
  return new Map(await Promise.all(names.map(async (name) => [name, await tryRead(name)] as const)))
}

/**
 * Converts a service's anonymous volumes to named ones, so that their data survives updates.
 * @param isUnchanged tells whether, apart from this conversion, the deployment leaves the service's tasks running.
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
    // This deployment would otherwise leave the running tasks alone. Switching them to named volumes would replace them
    // and lose the data in their anonymous volumes, so only warn.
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

/**
 * Returns the image reference to look up in the engine. For a service with `skep.image=local`, the digest is removed:
 * it is the digest of the image's config, which neither engines nor registries accept in a reference.
 */
function referenceOf(spec: ServiceSpec): string {
  return usesLocalImage(spec.Labels) ? imageOf(spec).replace(/@.*/, '') : imageOf(spec)
}
