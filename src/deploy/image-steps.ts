// The steps of a deployment that give each service an image that its nodes can get and run.
import { isDeepStrictEqual } from 'node:util'
import { isSameTag } from '../model/images/image-reference.js'
import { imageSourceLabel, getLocalDigest, usesLocalImage } from '../model/images/local-images.js'
import type { ServiceSpec } from '../model/spec/index.js'
import type { DeployPlan } from '../routes/schema/types.js'
import { ComposeError } from '../compose/positions.js'
import { isAwaited } from '../compose/stack/dependencies.js'
import { asLocal, getImage, toPlatform, withImage } from './choose-image.js'
import type { DeployContext } from './context.js'
import { dryRun, type DeployStep } from './draft.js'
import { afterRemoval, findAnonymousData, keepVolumes, readImageVolumes } from './image-volumes.js'
import { pinImages } from './pin-images.js'
import { imageError } from './refusals.js'

/** Builds are slow, so the swarm gets a chance to refuse the stack first. */
export const validateBeforeBuilds: DeployStep = async (draft, context) => {
  if (context.builder !== undefined) await dryRun(draft, context)
}

/** Drops the builds whose image can be pulled, and marks the services whose image comes from no registry. */
export const pullOrPlanBuilds: DeployStep = async (draft, context) => {
  const { builder, known } = context
  const running = known.deployed.flatMap(({ spec }) => (usesLocalImage(spec.Labels) ? getImage(spec) : []))
  const built = (await builder?.plan(running)) ?? []
  const local = [...built, ...(await neverPulled(built, context))]
  const isLocal = (spec: ServiceSpec) => local.some((tag) => isSameTag(tag, getImage(spec)))
  return { services: draft.services.map((spec) => (isLocal(spec) ? asLocal(spec) : spec)) }
}

export const findAnonymousVolumes: DeployStep = async ({ services }, context) => ({
  anonymous: await findAnonymousData(context, services, context.known.deployed),
})

export const pinDigests: DeployStep = pinImages

export const build: DeployStep = (_, { builder }) => builder?.build()

/** Refuses a new image if its platform alone keeps a service from every node. The swarm's scheduler decides that. */
export const checkPlatforms: DeployStep = async (draft, context) => {
  const isNew = (spec: ServiceSpec) =>
    !context.current.some((before) => before.Name === spec.Name && getImage(before) === getImage(spec))
  if (!draft.services.some(isNew)) return
  const services = await Promise.all(draft.services.map((spec) => withLocalPlatform(spec, context)))
  // A plan is slow, and most new images have the platforms of the one before.
  const ranBefore = (spec: ServiceSpec) =>
    context.current.some(
      (before) => before.Name === spec.Name && isDeepStrictEqual(getDemands(before), getDemands(spec)),
    )
  if (services.every(ranBefore)) return
  const { unplaced } = await dryRun({ ...draft, services }, context)
  if (unplaced.length === 0) return
  const otherwise = await dryRun({ ...draft, services: services.map(onAnyPlatform) }, context)
  for (const spec of draft.services.filter(isNew)) {
    const isOwn = ({ serviceName }: DeployPlan['unplaced'][number]) => serviceName === spec.Name
    const nodes = unplaced.find(isOwn)?.nodes
    if (nodes === undefined || otherwise.unplaced.some(isOwn)) continue
    const reasons = nodes.map(({ hostname, reasons: all }) => `\n    ${hostname}: ${all.join('; ')}`).join('')
    const text = `no node for ${spec.Name} has the platform of ${getImage(spec).split('@')[0]}. Build the image for the nodes' architecture${reasons}`
    throw imageError(text, spec, context.project)
  }
}

/** Sends a deployer's builds to the manager, and pins their services to the digests that it returns. */
export const uploadBuilds: DeployStep = async ({ services }, { api, images, isDeployer, project }) => {
  if (!isDeployer) return {}
  const digests = new Map<string, string>()
  for (const image of unsentImages(services))
    digests.set(image, await images.upload(image, api, project.model.name))
  const pinned = (spec: ServiceSpec) =>
    withImage(spec, `${getImage(spec)}@${digests.get(getImage(spec))}`, [])
  return { services: services.map((spec) => (isUnsent(spec) ? pinned(spec) : spec)) }
}

/** Turns anonymous volumes, and those of an image's `VOLUME`, into named ones. */
export const keepImageVolumes: DeployStep = async (draft, context) => {
  const { known, current, options } = context
  const volumes = await readImageVolumes(context, draft.services)
  const before = ({ Name }: ServiceSpec) => known.deployed.find(({ spec }) => spec.Name === Name)
  const kept = await Promise.all(
    draft.services.map((spec) =>
      keepVolumes(
        spec,
        volumes,
        {
          spec: before(spec)?.spec,
          anonymous: draft.anonymous.get(spec.Name) ?? [],
          leaveData: options.leaveData ?? [],
          isUnchanged: async () =>
            current.some(({ Name }) => Name === spec.Name) && keepsTasks(await dryRun(draft, context), spec),
        },
        isAwaited(spec, context.written.dependencies),
      ),
    ),
  )
  const returned = kept.map(({ spec }) => afterRemoval(spec, before(spec)))
  return {
    services: kept.map(({ spec }) => spec),
    notes: kept.flatMap(({ notes }) => notes),
    warnings: [...kept, ...returned].flatMap(({ warnings }) => warnings),
    leaveData: [...draft.leaveData, ...returned.flatMap(({ leaveData }) => leaveData)],
  }
}

/** Has the manager store the new images of its engine, so that other nodes can copy them. */
export const storeBuilds: DeployStep = async ({ services }, { images, options, current }) => {
  if (options.dryRun) return {}
  // Services with the same build have several names for one image.
  const byId = new Map<string, string>()
  for (const name of unsentImages(services)) byId.set((await images.find(name))?.Id ?? name, name)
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
async function neverPulled(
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

/** Whether the service's image is only on the engine that builds. It gets a digest when the swarm has it. */
function isUnsent(spec: ServiceSpec): boolean {
  return usesLocalImage(spec.Labels) && !getImage(spec).includes('@')
}

function unsentImages(services: readonly ServiceSpec[]): ReadonlySet<string> {
  return new Set(services.filter(isUnsent).map(getImage))
}

/** For a dry run, describes an image that is not uploaded yet as an ordinary image with its local platform. */
async function withLocalPlatform(spec: ServiceSpec, { images }: DeployContext): Promise<ServiceSpec> {
  if (!isUnsent(spec)) return spec
  const { [imageSourceLabel]: _, ...Labels } = spec.Labels ?? {}
  const image = await images.find(getImage(spec))
  const platform = toPlatform({ architecture: image?.Architecture ?? '', os: image?.Os ?? '' })
  return withImage({ ...spec, Labels }, getImage(spec), [platform])
}

function getDemands({ TaskTemplate: task }: ServiceSpec) {
  return [task?.Placement?.Platforms ?? [], task?.Placement?.Constraints ?? []]
}

function onAnyPlatform({ TaskTemplate: task, ...spec }: ServiceSpec): ServiceSpec {
  return { ...spec, TaskTemplate: { ...task, Placement: { ...task?.Placement, Platforms: [] } } }
}

function keepsTasks({ changes }: DeployPlan, { Name }: ServiceSpec): boolean {
  const own = changes.filter(({ kind, name }) => kind === 'service' && name === Name)
  return own.every((change) => change.changes.length === 0 || change.keepsTasks === true)
}
