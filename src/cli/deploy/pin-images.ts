import { errorText } from '../../model/errors.js'
import { parseImageReference } from '../../model/image-reference.js'
import { usesLocalImage } from '../../model/local-images.js'
import type { ServiceSpec } from '../../model/spec/index.js'
import { stackLabel } from '../../model/stack.js'
import { DaemonError, type DaemonClient } from '../daemon-client.js'
import { chooseImage, imageOf, type ImageFacts, type RegistryPlatform } from './choose-image.js'
import { pullHeaders } from './registry-headers.js'

const registryTimeoutMs = 20_000

/** The part of `GET /distribution/NAME/json` that a deployment reads. */
interface Distribution {
  readonly Descriptor: { readonly digest: string }
  readonly Platforms?: readonly RegistryPlatform[] | null
}

/**
 * Pins each tag to its current digest in the registry, so that all replicas and rollbacks get the same image. Also adds
 * the image's platforms. The manager's engine queries the registry with the user's login. Prints a warning for each tag
 * that it cannot resolve.
 * @throws {DaemonError} if the daemon is not a manager.
 */
export async function pinImages(
  api: DaemonClient,
  stack: string,
  services: readonly ServiceSpec[],
): Promise<readonly ServiceSpec[]> {
  const filters = encodeURIComponent(JSON.stringify({ label: [`${stackLabel}=${stack}`] }))
  const deployed = (await api.json('GET', `/services?filters=${filters}`)) as readonly { Spec: ServiceSpec }[]
  const tags = new Set(services.filter(usesRegistry).map(imageOf))
  const found = new Map(
    await Promise.all([...tags].map(async (tag) => [tag, await lookUp(api, tag)] as const)),
  )
  return services.map((sent) => {
    const facts = usesRegistry(sent) ? found.get(imageOf(sent)) : undefined
    if (facts === undefined) return sent
    const { spec, warning } = chooseImage(
      sent,
      deployed.find(({ Spec }) => Spec.Name === sent.Name)?.Spec,
      facts,
    )
    if (warning !== undefined) console.error(`! ${warning}`)
    return spec
  })
}

function usesRegistry(spec: ServiceSpec): boolean {
  return parseImageReference(imageOf(spec)) !== undefined && !usesLocalImage(spec.Labels)
}

async function lookUp(api: DaemonClient, tag: string): Promise<ImageFacts> {
  const local = await api.json('GET', `/images/${tag}/json`).catch((error: unknown) => {
    // A manager can deploy while its own engine is down. The registry lookup below then reports the failure.
    if (error instanceof DaemonError) return undefined
    throw error
  })
  return { registry: await askRegistry(api, tag), local: local as ImageFacts['local'] }
}

async function askRegistry(api: DaemonClient, tag: string): Promise<ImageFacts['registry']> {
  const signal = AbortSignal.timeout(registryTimeoutMs)
  try {
    const response = await api.json(
      'GET',
      `/distribution/${tag}/json`,
      undefined,
      await pullHeaders(tag),
      signal,
    )
    const { Descriptor, Platforms } = response as Distribution
    return { digest: Descriptor.digest, platforms: Platforms ?? [] }
  } catch (error) {
    const failure = signal.aborted ? 'no answer in time' : errorText(error).replace(/\s+/g, ' ').trim()
    // Check the message instead of the status, because engines report some registry rejections as HTTP 500.
    return { failure, isRefusal: /denied|unauthorized|manifest unknown|no basic auth/i.test(failure) }
  }
}
