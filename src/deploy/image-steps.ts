// The steps of a deployment that give each service an image that its nodes can get and run. `prepare.ts` sets their
// order. A "local" image is one that the nodes get from the manager instead of a registry, usually because the
// deployment has built it.
import { isDeepStrictEqual } from 'node:util'
import { isSameTag } from '../model/images/image-reference.js'
import { imageSourceLabel, getLocalDigest, usesLocalImage } from '../model/images/local-images.js'
import { hasPlatform } from '../model/placement/platform.js'
import type { ServiceSpec } from '../model/spec/index.js'
import { call } from '../routes/call.js'
import type { DeployPlan } from '../routes/schema/types.js'
import { ComposeError } from '../compose/positions.js'
import { isAwaited } from '../compose/stack/dependencies.js'
import { toPlatform } from '../client/registry.js'
import { asLocal, getImage, withImage } from './choose-image.js'
import type { DeployContext } from './context.js'
import { dryRun, type DeployStep } from './draft.js'
import {
  planVolumesAfterRemoval,
  renewShippedVolumes,
  findAnonymousData,
  getImageReference,
  keepVolumes,
  readImageVolumes,
  type FormerVolumes,
} from './image-volumes.js'
import { unlessEngineFails } from './look-up-image.js'
import { pinImages } from './pin-images.js'
import { imageError } from './refusals.js'

/** Lets the swarm refuse an invalid stack before the builds start, because those are slow. */
export const validateBeforeBuilds: DeployStep = async (draft, context) => {
  if (context.builder !== undefined) await dryRun(draft, context)
}

/** Decides which images to build and which to pull instead. Labels each service whose image is local. */
export const pullOrPlanBuilds: DeployStep = async (draft, context) => {
  const { builder, known } = context
  const localServices = known.deployed.filter(({ spec }) => usesLocalImage(spec.Labels))
  const runningImages = localServices.map(({ spec }) => getImage(spec))
  const built = (await builder?.plan(runningImages)) ?? []
  const { keptImages = [] } = context.options
  const local = [...built, ...(await listNeverPulled([...built, ...keptImages], context))]
  const isLocal = (spec: ServiceSpec) => local.some((tag) => isSameTag(tag, getImage(spec)))
  return {
    services: draft.services.map((spec) => (isLocal(spec) ? asLocal(spec) : withKeptImage(spec, context))),
  }
}

/** A service keeps its own release of such an image, because a deployment may have updated only some services. */
function withKeptImage(spec: ServiceSpec, { options, current }: DeployContext): ServiceSpec {
  const kept = options.keptImages?.find((image) => isSameTag(image, getImage(spec)))
  if (kept === undefined || getImage(spec).includes('@')) return spec
  const own = current.find(({ Name }) => Name === spec.Name)
  const hasOwn = getLocalDigest(own) !== undefined && isSameTag(getImage(own), kept)
  return asLocal(withImage(spec, hasOwn ? getImage(own) : kept, []))
}

export const findAnonymousVolumes: DeployStep = async ({ services }, context) => ({
  anonymous: await findAnonymousData(context, services, context.known.deployed),
})

export const pinDigests: DeployStep = pinImages

export const build: DeployStep = (_, { builder }) => builder?.build()

/** Refuses a new image if its platform is the only reason why a service fits on no node. */
export const checkPlatforms: DeployStep = async (draft, context) => {
  const findCurrent = (spec: ServiceSpec) => context.current.find(({ Name }) => Name === spec.Name)
  const withNewImage = draft.services.filter((spec) => getImage(findCurrent(spec)) !== getImage(spec))
  if (withNewImage.length === 0) return

  const services = await Promise.all(draft.services.map((spec) => withLocalPlatform(spec, context)))
  // Skip the slow dry runs in the usual case, where each new image has the platforms of the previous one.
  if (services.every((spec) => hasSamePlacement(findCurrent(spec), spec))) return
  if (await isReadyForAllNodes(services, context)) return

  // Ask the scheduler twice: with the images' platforms, and without them.
  const { unplaced } = await dryRun({ ...draft, services }, context)
  if (unplaced.length === 0) return
  const withoutPlatforms = await dryRun({ ...draft, services: services.map(removePlatforms) }, context)

  for (const spec of withNewImage) {
    const nodes = unplaced.find(({ serviceName }) => serviceName === spec.Name)?.nodes
    const hasOtherCause = withoutPlatforms.unplaced.some(({ serviceName }) => serviceName === spec.Name)
    if (nodes === undefined || hasOtherCause) continue

    const [tag] = getImage(spec).split('@')
    const details = nodes.map(({ hostname, reasons }) => `\n    ${hostname}: ${reasons.join('; ')}`).join('')
    const text = `no node for ${spec.Name} has the platform of ${tag}. Build the image for the nodes' architecture${details}`
    throw imageError(text, spec, context.project)
  }
}

/**
 * A user with the `deploy` role may not build on a manager's engine. This step uploads the images that such a user has
 * built to the manager, and pins their services to the digests that it returns.
 */
export const uploadBuilds: DeployStep = async (
  { services },
  { api, images, isDeployer, project, options },
) => {
  if (!isDeployer) return {}
  // A new copy is not yet one of the deployer's stacks, but it may run the images of its original.
  const stack = options.asCopy?.original ?? project.model.name
  const digests = new Map<string, string>()
  for (const image of listImagesToUpload(services)) {
    digests.set(image, await images.upload(image, api, stack))
  }

  const pinned = services.map((spec) => {
    if (!needsUpload(spec)) return spec
    const image = getImage(spec)
    return withImage(spec, `${image}@${digests.get(image)}`, [])
  })
  return { services: pinned }
}

/** Turns anonymous volumes, and those of an image's `VOLUME`, into named ones. */
export const keepImageVolumes: DeployStep = async (draft, context) => {
  const { known, current, options } = context
  const volumes = await readImageVolumes(context, draft.services)
  const findPrevious = ({ Name }: ServiceSpec) => known.deployed.find(({ spec }) => spec.Name === Name)

  const conversions = draft.services.map((spec) => {
    const former: FormerVolumes = {
      spec: findPrevious(spec)?.spec,
      anonymous: draft.anonymous.get(spec.Name) ?? [],
      leaveData: options.leaveData ?? [],
      async isUnchanged() {
        if (!current.some(({ Name }) => Name === spec.Name)) return false
        return keepsTasks(await dryRun(draft, context), spec)
      },
    }
    return keepVolumes(spec, volumes, former, isAwaited(spec, context.written.dependencies))
  })
  const kept = await Promise.all(conversions)

  // A service that was removed and is now added again may still have volumes from before.
  const renewed = await Promise.all(
    kept.map(({ spec }) => renewShippedVolumes(context.images, spec, findPrevious(spec))),
  )
  const readded = [...kept.map(({ spec }) => planVolumesAfterRemoval(spec, findPrevious(spec))), ...renewed]
  return {
    services: renewed.map(({ spec }) => spec),
    notes: kept.flatMap(({ notes }) => notes),
    warnings: [...kept, ...readded].flatMap(({ warnings }) => warnings),
    leaveData: [...draft.leaveData, ...readded.flatMap(({ leaveData }) => leaveData)],
  }
}

/** Asks the manager to copy new images from its engine to the swarm's image store, from which other nodes get them. */
export const storeBuilds: DeployStep = async ({ services }, { images, options, current }) => {
  if (options.dryRun) return {}
  // Services with the same build have several names for one image.
  const byId = new Map<string, string>()
  for (const name of listImagesToUpload(services)) byId.set((await images.find(name))?.Id ?? name, name)
  const deployed = new Set(current.map(getLocalDigest))
  const unstored = [...byId].filter(([id]) => !deployed.has(id)).map(([id, name]) => ({ id, name }))
  if (options.storesLater) return { unstored }
  for (const image of unstored) await images.store(image)
  return {}
}

/**
 * Returns the images that have `pull_policy: never` and are not built by this deployment.
 * @throws {ComposeError} if the manager's engine lacks one of them.
 */
async function listNeverPulled(
  built: readonly string[],
  { project: { model, positions }, images, options }: DeployContext,
): Promise<readonly string[]> {
  const names = []
  for (const [key, { image = '', pull_policy: policy }] of Object.entries(model.services)) {
    if (options.selected?.includes(key) === false) continue
    if (policy !== 'never' || built.some((tag) => isSameTag(tag, image))) continue
    if ((await images.find(image)) === undefined) {
      const path = ['services', key, 'pull_policy']
      const text = `the manager has no image ${image}: build or load it there, or remove this key`
      throw new ComposeError(text, path, positions.at(path))
    }
    names.push(image)
  }
  return names
}

/** Whether the service's image exists only on the engine that built it. Such an image has no digest in the spec yet. */
function needsUpload(spec: ServiceSpec): boolean {
  return usesLocalImage(spec.Labels) && !getImage(spec).includes('@')
}

function listImagesToUpload(services: readonly ServiceSpec[]): ReadonlySet<string> {
  return new Set(services.filter(needsUpload).map(getImage))
}

/**
 * Prepares a spec for a dry run. If its image is local and not uploaded yet, the result describes an ordinary image
 * with the platform that the engine reports for it.
 */
async function withLocalPlatform(spec: ServiceSpec, { images }: DeployContext): Promise<ServiceSpec> {
  if (!needsUpload(spec)) return spec
  const { [imageSourceLabel]: _, ...Labels } = spec.Labels ?? {}
  const image = await images.find(getImage(spec))
  const platform = toPlatform({ architecture: image?.Architecture ?? '', os: image?.Os ?? '' })
  return withImage({ ...spec, Labels }, getImage(spec), [platform])
}

/**
 * Whether the manager has each image, and each node has a platform of it. An image that the manager lacks needs the dry
 * run anyway, so that the swarm refuses an invalid stack before a slow pull.
 */
async function isReadyForAllNodes(
  services: readonly ServiceSpec[],
  { api, images, isDeployer }: DeployContext,
): Promise<boolean> {
  if (isDeployer) return false
  const found = services.map((spec) => unlessEngineFails(images.find(getImageReference(spec))))
  if ((await Promise.all(found)).includes(undefined)) return false
  const nodes = await call(api, 'GET /nodes')
  return services.every(({ TaskTemplate: task }) => {
    const { Platforms = [] } = task?.Placement ?? {}
    return (
      Platforms.length === 0 ||
      nodes.every(({ Description }) => hasPlatform({ description: Description }, Platforms))
    )
  })
}

function hasSamePlacement(current: ServiceSpec | undefined, spec: ServiceSpec): boolean {
  if (current === undefined) return false
  const before = current.TaskTemplate?.Placement
  const after = spec.TaskTemplate?.Placement
  return (
    isDeepStrictEqual(before?.Platforms ?? [], after?.Platforms ?? []) &&
    isDeepStrictEqual(before?.Constraints ?? [], after?.Constraints ?? [])
  )
}

function removePlatforms({ TaskTemplate: task, ...spec }: ServiceSpec): ServiceSpec {
  return { ...spec, TaskTemplate: { ...task, Placement: { ...task?.Placement, Platforms: [] } } }
}

/** Whether a plan leaves the tasks of a service running. */
function keepsTasks({ changes }: DeployPlan, { Name }: ServiceSpec): boolean {
  const serviceChanges = changes.filter(({ kind, name }) => kind === 'service' && name === Name)
  return serviceChanges.every((change) => change.changes.length === 0 || change.keepsTasks === true)
}
