import { SwarmError } from './errors.js'
import type { LocalImage, Task } from './objects.js'
import type { ServiceSpec, TaskSpec } from './spec/index.js'

/** Label of a service. With the value `local`, nodes get its image from each other and never from a registry. */
export const imageSourceLabel = 'skep.image'

/** Label of an image that `skep deploy` has built, with the value `true`. Skep may remove such an image. */
export const builtImageLabel = 'skep.built'

/** The registry in the names that Skep gives to images. No name server resolves `.invalid`. */
export const ownRegistry = 'skep.invalid'

/** An image that a manager has found on its own engine. */
export interface FoundImage extends Pick<LocalImage, 'platform'> {
  /** The digest of its config: `sha256:…`. */
  readonly digest: string
  readonly nodeId: string
}

type Labels = Readonly<Record<string, string>> | undefined

/** @throws {SwarmError} InvalidArgument for a malformed label. */
export function checkImageSourceLabel(labels: Labels): void {
  const value = labels?.[imageSourceLabel] ?? 'local'
  if (value === 'local') return
  throw new SwarmError('InvalidArgument', `invalid label ${imageSourceLabel}=${value}: must be local`)
}

export function usesLocalImage(serviceLabels: Labels): boolean {
  return serviceLabels?.[imageSourceLabel] === 'local'
}

/** The digest of the service's local image. Undefined if the image comes from a registry. */
export function localDigestOf(spec: ServiceSpec | undefined): string | undefined {
  return pinnedDigest(spec?.Labels, spec?.TaskTemplate)
}

/** As `localDigestOf`, for a task. */
export function localDigestOfTask(task: Pick<Task, 'spec' | 'serviceAnnotations'>): string | undefined {
  return pinnedDigest(task.serviceAnnotations.labels, task.spec)
}

function pinnedDigest(labels: Labels, task: TaskSpec | undefined): string | undefined {
  return usesLocalImage(labels) ? task?.ContainerSpec?.Image?.split('@')[1] : undefined
}

/**
 * The name of a local image on every node that has it. Engines disagree about image IDs, so containers use this name.
 * @param role `image`: every holder has this tag. `copy`: Skep brought the image here. `unused`: a user's image that
 *   has lost all its other names.
 */
export function localImageTag(digest: string, role: 'image' | 'copy' | 'unused' = 'image'): string {
  return `${ownRegistry}/${role}:${digest.replace('sha256:', '')}`
}
