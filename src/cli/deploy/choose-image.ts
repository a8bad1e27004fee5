import { isSameTag, parseImageReference } from '../../model/image-reference.js'
import { imageSourceLabel, usesLocalImage } from '../../model/local-images.js'
import type { Platform, ServiceSpec } from '../../model/spec/index.js'

/** A platform of an image, as its manifest names it. */
export interface RegistryPlatform {
  readonly architecture: string
  readonly os: string
}

/** The facts that decide which image a tag stands for. */
export interface ImageFacts {
  /** The registry's answer. `isRefusal`: it was reached, and lacks the tag or hides it from this user. */
  readonly registry:
    | { readonly digest: string; readonly platforms: readonly RegistryPlatform[] }
    | { readonly failure: string; readonly isRefusal: boolean }
  /** The image with this tag on the manager's engine. */
  readonly local: { readonly Id: string; readonly RepoDigests?: readonly string[] | null } | undefined
}

export interface ImageChoice {
  readonly spec: ServiceSpec
  /** A sentence for the user. */
  readonly warning?: string
}

/**
 * Decides which image a tag stands for: the registry's, else one that was built or loaded on the manager. A
 * registry's image limits the service to its platforms, unless the spec names one.
 * @param deployed the service as it is now.
 */
export function chooseImage(
  spec: ServiceSpec,
  deployed: ServiceSpec | undefined,
  facts: ImageFacts,
): ImageChoice {
  const { registry, local } = facts
  const tag = imageOf(spec)
  const hasDigest = tag.includes('@')
  if ('digest' in registry) {
    const image = hasDigest ? tag : `${tag}@${registry.digest}`
    const pinned = withImage(spec, image, registry.platforms.map(toPlatform))
    if (hasDigest || local === undefined || (local.RepoDigests ?? []).length > 0) return { spec: pinned }
    const warning = `${spec.Name} uses ${tag} from its registry. To use the image that was built or loaded on the manager, set pull_policy: never`
    return { spec: pinned, warning }
  }
  const cause = `cannot ask the registry for ${tag} (${registry.failure})`
  if (hasDigest) {
    const isKept = imageOf(deployed) === tag && keptPlatforms(spec, deployed).length > 0
    return isKept ? asDeployed(spec, deployed, cause) : { spec }
  }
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
  return asDeployed(spec, former, cause)
}

function asDeployed(spec: ServiceSpec, deployed: ServiceSpec | undefined, cause: string): ImageChoice {
  const platforms = keptPlatforms(spec, deployed)
  const same = withImage(spec, imageOf(deployed), platforms)
  return {
    spec: usesLocalImage(deployed?.Labels) ? asLocal(same) : same,
    warning: `${cause}: ${spec.Name} keeps the image${platforms.length === 0 ? '' : ' and the platforms'} that it has`,
  }
}

/**
 * Nodes report 32-bit ARM under several other names, such as `armv7l`, so `arm` matches every node.
 * Behaviour: moby client/service_create.go.
 */
function toPlatform({ architecture, os }: RegistryPlatform): Platform {
  return { ...(architecture !== 'arm' && { Architecture: architecture }), OS: os }
}

/** The platforms that stay while the registry is away. Those of an image without a digest came from the file. */
function keptPlatforms(spec: ServiceSpec, deployed: ServiceSpec | undefined): readonly Platform[] {
  if (spec.TaskTemplate?.Placement?.Platforms !== undefined || !imageOf(deployed).includes('@')) return []
  return deployed?.TaskTemplate?.Placement?.Platforms ?? []
}

/** The containerd image store lists a digest for every image: its ID. That proves no pull. */
function wasPulled(tag: string, { Id, RepoDigests }: NonNullable<ImageFacts['local']>): boolean {
  const desired = parseImageReference(tag)
  return (RepoDigests ?? []).some((text) => {
    const { domain, path, digest } = parseImageReference(text) ?? {}
    return domain === desired?.domain && path === desired?.path && digest !== Id
  })
}

/** The image that a spec names. Empty without a spec. */
export function imageOf(spec: ServiceSpec | undefined): string {
  return spec?.TaskTemplate?.ContainerSpec?.Image ?? ''
}

/** The spec's own platform wins over `Platforms`. */
function withImage(spec: ServiceSpec, Image: string, Platforms: readonly Platform[]): ServiceSpec {
  const { TaskTemplate: task = {} } = spec
  const placement = Platforms.length > 0 && { Placement: { Platforms, ...task.Placement } }
  return { ...spec, TaskTemplate: { ...task, ...placement, ContainerSpec: { ...task.ContainerSpec, Image } } }
}

/** Makes the service take its image from the manager's engine. */
export function asLocal(spec: ServiceSpec): ServiceSpec {
  return { ...spec, Labels: { ...spec.Labels, [imageSourceLabel]: 'local' } }
}
