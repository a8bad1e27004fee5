import { ownValue } from '../env/own.js'
import { isSameTag, parseImageReference } from '../model/images/image-reference.js'
import { usesLocalImage } from '../model/images/local-images.js'
import { mountLocation, protectedMounts } from '../model/volumes/service-data.js'
import type { ServiceSpec } from '../model/spec/index.js'
import { call } from '../routes/call.js'
import type { KnownServices } from './bind-facts.js'
import {
  chooseImage,
  getImage,
  keepImage,
  withEnginesImage,
  type ImageChoice,
  type ImageFacts,
} from './choose-image.js'
import type { DeployContext } from './context.js'
import type { StackDraft, DraftEdit } from './draft.js'
import { classifyPull, classifyResponse, lookUpImage, unlessEngineFails } from './look-up-image.js'
import { imageError, keyOfService } from './refusals.js'
import { whyUnusable } from './unusable-image.js'

/**
 * Pins each tag to its current digest in the registry, so that all replicas and rollbacks get the same image. Also adds
 * the image's platforms. A service with data keeps the image that it has. Warns of each tag that it cannot
 * resolve.
 * @throws {ComposeError} if a service needs an image that its nodes will not get.
 */
export async function pinImages(draft: StackDraft, context: DeployContext): Promise<DraftEdit> {
  const { options, project } = context
  const getPullPolicy = ({ Name }: ServiceSpec) =>
    ownValue(project.model.services, keyOfService(Name, project.model) ?? '')?.pull_policy
  // Skep treats `daily` and the other periods like `always`.
  const pulls = (spec: ServiceSpec) =>
    options.pull || /^(always|refresh|daily|weekly|every_)/.test(getPullPolicy(spec) ?? '')
  const pulled = draft.services.filter(usesRegistry)
  const lookUp = async (image: string) => {
    const wantsNewest = pulled.some((spec) => getImage(spec) === image && pulls(spec))
    return [image, await lookUpImage(image, wantsNewest, context)] as const
  }
  const found = new Map(await Promise.all([...new Set(pulled.map(getImage))].map(lookUp)))

  const choices: ImageChoice[] = []
  for (const sent of draft.services) {
    const facts = usesRegistry(sent) ? found.get(getImage(sent)) : undefined
    choices.push(
      facts === undefined ? { spec: sent } : await choose(sent, facts, pulls(sent), draft, context),
    )
  }
  for (const { warning } of choices) if (warning !== undefined) context.warn(warning)
  return {
    services: choices.map(({ spec }) => spec),
    warnings: choices.flatMap(({ withheld }) => withheld ?? []),
  }
}

/** @param pulls whether the user has asked for the newest image of the service. */
async function choose(
  sent: ServiceSpec,
  found: ImageFacts,
  pulls: boolean,
  { anonymous }: StackDraft,
  context: DeployContext,
): Promise<ImageChoice> {
  const { known, current: all, project, wording } = context
  const facts = await withPull(sent, found, context)
  const before = known.deployed.find(({ spec }) => spec.Name === sent.Name)?.spec
  const findWriter = async () => {
    const writer = findDataWriter(sent, known, (anonymous.get(sent.Name) ?? []).length > 0)
    return writer ?? (before === undefined ? findComposeWriter(sent, facts, context) : undefined)
  }
  const writer = pulls || getImage(sent).includes('@') ? undefined : await findWriter()
  const keeps = writer !== undefined && !(await wasPulled(sent, writer, facts, context))
  const choice = keeps ? keepImage(sent, writer, facts, wording) : chooseImage(sent, before, facts, wording)
  const current = all.find(({ Name }) => Name === sent.Name)
  const refusal = whyUnusable(getImage(sent), { chosen: choice.spec, current, pulls }, facts, wording)
  if (refusal !== undefined) throw imageError(refusal, sent, project)
  return choice
}

/**
 * The tag that `skep pull` gives a service's image on the manager. The image's own tag would not show which service the
 * user has chosen to upgrade, because all stacks share it.
 */
export const pulledTag = (serviceName: string): string => `skep-pulled:${serviceName}`

/** Podman cannot ask a registry. There, the newest image of a tag is the one that `skep pull` has fetched. */
async function withPull(
  spec: ServiceSpec,
  facts: ImageFacts,
  { images }: DeployContext,
): Promise<ImageFacts> {
  if (classifyResponse(facts.registry) !== 'unsupported' || facts.local === undefined) return facts
  const pulled = await images.find(pulledTag(spec.Name ?? ''))
  const registry = pulled?.Id === facts.local.Id && classifyPull(getImage(spec), pulled)
  return registry ? { ...facts, registry } : facts
}

/** Whether `skep pull` has fetched the registry's image for this service, which `writer` does not have yet. */
async function wasPulled(
  { Name = '' }: ServiceSpec,
  writer: ServiceSpec,
  { registry }: ImageFacts,
  { images, isDeployer }: DeployContext,
): Promise<boolean> {
  if (isDeployer || !('digest' in registry)) return false
  const isNewest = (image: string) => image.endsWith(`@${registry.digest}`)
  if (isNewest(getImage(writer))) return false
  return (await unlessEngineFails(images.find(pulledTag(Name))))?.RepoDigests?.some(isNewest) === true
}

/**
 * Finds the spec that has written a service's data with the tag that the file names: the service's own, also after its
 * removal. A new service may be an old one under another name, so a service with the same data counts too.
 * @param hasAnonymousData whether the service's tasks have data that no mount of its spec shows.
 */
export function findDataWriter(
  spec: ServiceSpec,
  { deployed, others }: KnownServices,
  hasAnonymousData: boolean,
): ServiceSpec | undefined {
  const hasTag = (other: ServiceSpec) => isSameTag(getImage(other), getImage(spec))
  const own = deployed.find((service) => service.spec.Name === spec.Name)?.spec
  if (own !== undefined && (hasAnonymousData || protectedMounts(own).length > 0))
    return hasTag(own) ? own : undefined
  const sources = protectedMounts(spec).map((mount) => mountLocation(mount).source)
  return [...deployed, ...others]
    .toSorted((a, b) => Number(a.isRemoved) - Number(b.isRemoved))
    .find((other) => hasTag(other.spec) && other.data.some(({ source }) => sources.includes(source)))?.spec
}

/** If a node has the data of a new service, Compose has probably run the service there, with that node's image. */
async function findComposeWriter(
  spec: ServiceSpec,
  { registry }: ImageFacts,
  { api, isDeployer }: DeployContext,
): Promise<ServiceSpec | undefined> {
  const sources = protectedMounts(spec).map((mount) => mountLocation(mount).source)
  if (isDeployer || sources.length === 0) return undefined
  const { Constraints = [] } = spec.TaskTemplate?.Placement ?? {}
  const query = { paths: sources, constraints: Constraints, image: getImage(spec) }
  const { nodes } = await call(api, 'GET /skep/v1/paths', { query })
  // A path such as `/var/log` has files on all nodes, so take the node with most of the data.
  const [firstNode] = nodes
    .filter(({ repoDigests }) => repoDigests)
    .toSorted(
      (a, b) =>
        (b.withData?.length ?? 0) - (a.withData?.length ?? 0) ||
        (b.repoDigests?.length ?? 0) - (a.repoDigests?.length ?? 0),
    )
  return withEnginesImage(spec, firstNode?.repoDigests ?? [], registry)
}

function usesRegistry(spec: ServiceSpec): boolean {
  return parseImageReference(getImage(spec)) !== undefined && !usesLocalImage(spec.Labels)
}
