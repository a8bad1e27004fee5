import { DaemonError } from '../client/client.js'
import type { ImageInspect } from '../client/responses.js'
import { imageKey, isSameTag } from '../model/images/image-reference.js'
import { usesLocalImage } from '../model/images/local-images.js'
import type { ServiceSpec } from '../model/spec/index.js'
import { call } from '../routes/call.js'
import { listDigests, getImage, type ImageFacts } from './choose-image.js'
import type { DeployContext } from './context.js'
import { registryFailure } from '../model/images/registry-failure.js'
import { askRegistry, type RegistryResponse } from './registry.js'

/**
 * Finds out where the nodes can get an image: from its registry, from the manager's engine or from a running service.
 * @param wantsNewest whether the user has asked for the newest image of the tag.
 */
export async function lookUpImage(
  image: string,
  wantsNewest: boolean,
  context: DeployContext,
): Promise<ImageFacts> {
  const { api, options, written, current, isDeployer, isOneHost, pullHeaders } = context
  const isOnlyEngine = isOneHost && !isDeployer
  // The engine's answer is kept for later.
  let [registry] = await Promise.all([askRegistry(api, image, pullHeaders), findOnManager(image, context)])
  const hasIt = ({ Name }: ServiceSpec) =>
    current.some((spec) => spec.Name === Name && isSameTag(getImage(spec), image))
  const isNew = written.services.some((spec) => getImage(spec) === image && !hasIt(spec))
  const mustPull = !isDeployer && classifyResponse(registry) === 'unsupported'
  if (mustPull && (wantsNewest || (isNew && (await findOnManager(image, context)) === undefined)))
    registry = (await askByPull(image, wantsNewest, context)) ?? registry
  const hasLogin =
    ['found', 'denied'].includes(classifyResponse(registry)) &&
    'X-Registry-Auth' in (await pullHeaders(image))
  let needsLogin = false
  if (classifyResponse(registry) === 'denied') {
    // A node tries its own login next.
    const second = await askRegistry(api, image, 'node')
    if (['found', 'missing'].includes(classifyResponse(second))) registry = second
  } else if (hasLogin && isNew && !options.withRegistryAuth && !isOnlyEngine) {
    // The only engine needs no login, because the deployment pulls the image there.
    needsLogin = classifyResponse(await askRegistry(api, image, 'node')) === 'denied'
  }
  const local = await findOnManager(image, context)
  const running = 'digest' in registry ? undefined : await findRunning(image, isNew, context)
  return { registry, local, running, hasLogin, needsLogin, isOnlyEngine }
}

/** Returns undefined after any error of the manager's engine, because a manager can deploy while its engine is down. */
export function unlessEngineFails<T>(request: Promise<T>): Promise<T | undefined> {
  return request.catch((error: unknown) => {
    if (error instanceof DaemonError) return undefined
    throw error
  })
}

export function classifyResponse(response: RegistryResponse) {
  return 'kind' in response ? response.kind : 'found'
}

async function findOnManager(
  image: string,
  { images, isDeployer }: DeployContext,
): Promise<ImageFacts['local']> {
  return isDeployer ? undefined : unlessEngineFails(images.find(image))
}

/**
 * Pulls an image on a manager that cannot look it up. The digest of a pulled image may stand for one platform only, so
 * it is returned only if nothing else would deploy the newest image.
 */
async function askByPull(
  image: string,
  wantsNewest: boolean,
  { images }: DeployContext,
): Promise<RegistryResponse | undefined> {
  const failure = await images.pull(image)
  if (failure !== undefined) return registryFailure(failure)
  return wantsNewest ? classifyPull(image, await images.find(image)) : undefined
}

/** Returns what the registry would have said of an image when it was pulled. */
export function classifyPull(image: string, pulled: ImageInspect | undefined): RegistryResponse | undefined {
  const [digest] = listDigests(image, pulled)
  const platform = { architecture: pulled?.Architecture ?? '', os: pulled?.Os ?? '' }
  return digest === undefined ? undefined : { digest, platforms: [platform] }
}

/** Finds a service that is pinned to the image. @param isNew whether a service changes to it. Only then do other stacks count. */
async function findRunning(
  image: string,
  isNew: boolean,
  { api, current }: DeployContext,
): Promise<ServiceSpec | undefined> {
  const matches = (other: string) =>
    image.includes('@') ? imageKey(other) === imageKey(image) : other.includes('@') && isSameTag(other, image)
  const specs = isNew ? (await call(api, 'GET /services')).map(({ Spec }) => Spec) : current
  return specs.find((spec) => !usesLocalImage(spec.Labels) && matches(getImage(spec)))
}
