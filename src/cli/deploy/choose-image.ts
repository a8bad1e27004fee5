import { isSameTag, parseImageReference } from '../../model/image-reference.js'
import { imageSourceLabel, usesLocalImage } from '../../model/local-images.js'
import type { ServiceSpec } from '../../model/spec/index.js'

/** The facts that decide which image a tag stands for. */
export interface ImageFacts {
  /** The registry's answer. `isRefusal`: it was reached, and lacks the tag or hides it from this user. */
  readonly registry: { readonly digest: string } | { readonly failure: string; readonly isRefusal: boolean }
  /** The image with this tag on the manager's engine. */
  readonly local: { readonly Id: string; readonly RepoDigests?: readonly string[] | null } | undefined
}

export interface ImageChoice {
  readonly spec: ServiceSpec
  /** A sentence for the user. */
  readonly warning?: string
}

/**
 * Decides which image a tag stands for: the registry's, else one that was built or loaded on the manager.
 * @param deployed the service as it is now.
 */
export function chooseImage(
  spec: ServiceSpec,
  deployed: ServiceSpec | undefined,
  facts: ImageFacts,
): ImageChoice {
  const { registry, local } = facts
  const tag = imageOf(spec)
  if ('digest' in registry) {
    const pinned = withImage(spec, `${tag}@${registry.digest}`)
    if (local === undefined || (local.RepoDigests ?? []).length > 0) return { spec: pinned }
    const warning = `${spec.Name} uses ${tag} from its registry. To use the image that was built or loaded on the manager, set pull_policy: never`
    return { spec: pinned, warning }
  }
  const cause = `cannot ask the registry for ${tag} (${registry.failure})`
  const former = deployed !== undefined && isSameTag(imageOf(deployed), tag) ? deployed : undefined
  const wasLocal = usesLocalImage(former?.Labels)
  const isOwn = local !== undefined && !wasPulled(tag, local)
  // A registry that is away, or a login that has expired, must not restart tasks.
  const hasNoRegistry = registry.isRefusal && !imageOf(former).includes('@')
  if (wasLocal ? local !== undefined : isOwn && (former === undefined || hasNoRegistry)) {
    const warning = `${spec.Name} uses ${tag} from the manager's engine: ${registry.failure}`
    return { spec: asLocal(spec), ...(!wasLocal && { warning }) }
  }
  if (former === undefined) {
    return {
      spec,
      warning: `${cause}: each node looks for the tag itself, so replicas of ${spec.Name} may differ`,
    }
  }
  const same = withImage(spec, imageOf(former))
  return {
    spec: wasLocal ? asLocal(same) : same,
    warning: `${cause}: ${spec.Name} keeps the image that it has`,
  }
}

/** The containerd image store lists a digest for every image: its ID. That proves no pull. */
function wasPulled(tag: string, { Id, RepoDigests }: NonNullable<ImageFacts['local']>): boolean {
  const wanted = parseImageReference(tag)
  return (RepoDigests ?? []).some((text) => {
    const { domain, path, digest } = parseImageReference(text) ?? {}
    return domain === wanted?.domain && path === wanted?.path && digest !== Id
  })
}

/** The image that a spec names. Empty without a spec. */
export function imageOf(spec: ServiceSpec | undefined): string {
  return spec?.TaskTemplate?.ContainerSpec?.Image ?? ''
}

function withImage(spec: ServiceSpec, Image: string): ServiceSpec {
  const { TaskTemplate: task = {} } = spec
  return { ...spec, TaskTemplate: { ...task, ContainerSpec: { ...task.ContainerSpec, Image } } }
}

/** Makes the service take its image from the manager's engine. */
export function asLocal(spec: ServiceSpec): ServiceSpec {
  return { ...spec, Labels: { ...spec.Labels, [imageSourceLabel]: 'local' } }
}
