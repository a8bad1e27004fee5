import { imageKey } from '../../model/image-reference.js'
import type { ServiceSpec } from '../../model/spec/index.js'
import { revisionsOf } from '../policy/revisions.js'
import type { View } from '../../store/store.js'

const imageOf = (spec: ServiceSpec | undefined) => spec?.TaskTemplate?.ContainerSpec?.Image

/**
 * Returns those of `names` that a service runs or would roll back to. A node learns of no image that it does not name.
 * @param names in the form of `imageKey`.
 */
export function neededImages(view: View, names: readonly string[]): string[] {
  const needed = new Set<string>()
  for (const { id, spec, previousSpec } of view.services.unsorted()) {
    // Scaling replaces the previous spec, but users still expect the last version to be there.
    const former = revisionsOf(view, id).findLast((revision) => imageOf(revision.spec) !== imageOf(spec))
    for (const image of [spec, previousSpec, former?.spec].map(imageOf))
      if (image !== undefined) needed.add(imageKey(image))
  }
  return names.filter((name) => needed.has(name))
}
