import { isDeepStrictEqual } from 'node:util'
import type { DaemonClient } from '../../client/daemon-client.js'
import { usesLocalImage } from '../../model/local-images.js'
import { followedImage, isFollowed, programs, type ImageProgram } from '../../model/programs.js'
import { proxyName } from '../../model/sites.js'
import { call } from '../api/call.js'
import { imageOf } from '../deploy/choose-image.js'
import { askRegistry } from '../deploy/registry.js'
import { deployProxy, isOwnProxy } from '../../features/https/cli/own-proxy.js'
import { proxyTemplate } from '../../features/https/cli/proxy-service.js'
import { printerOf, type HostPlan, type PlanOptions, type SshStep } from './plan.js'

export interface ImageStep extends SshStep {
  readonly run: () => Promise<unknown>
}

export interface ImagePlan extends HostPlan<ImageStep> {
  /** The images that came from a registry, which does not answer now. The steps can run all the same. */
  readonly unchecked: readonly string[]
}

const destination = '(swarm)'

/** Decides how to update the images that Skep runs by itself, and the flags and limits of its proxy. */
export async function planImages(api: DaemonClient, { format }: PlanOptions): Promise<ImagePlan> {
  const steps: ImageStep[] = []
  const notes: string[] = []
  const unchecked: string[] = []

  async function nextImage(program: ImageProgram, current: string): Promise<string> {
    const keeps = `${program.name} keeps the image ${current}`
    const wanted = followedImage(program, current)
    if (!isFollowed(program, current)) {
      notes.push(`${keeps}, which you chose. Skep would follow ${wanted}.`)
      return current
    }
    const found = await askRegistry(api, wanted)
    if ('digest' in found) return `${wanted}@${found.digest}`
    notes.push(`${keeps}: cannot ask the registry for ${wanted} (${found.failure}).`)
    // An image without a digest has never had a registry, so its owner loads it by hand.
    if (current.includes('@')) unchecked.push(wanted)
    return current
  }

  const proxy = (await call(api, 'GET /services')).find(isOwnProxy)
  if (proxy !== undefined) {
    const image = usesLocalImage(proxy.Spec.Labels)
      ? imageOf(proxy.Spec)
      : await nextImage(programs.traefik, imageOf(proxy.Spec))
    const spec = { ...proxy.Spec, TaskTemplate: proxyTemplate({ image }, proxy.Spec) }
    const run = async () => {
      if ((await deployProxy(api, spec, proxy, format)) !== 0)
        throw new Error(`${proxyName} was not updated. See "skep status ${proxyName}"`)
    }
    const what = image === imageOf(proxy.Spec) ? 'its new flags and limits' : image
    if (!isDeepStrictEqual(spec, proxy.Spec))
      steps.push({ destination, text: `update ${proxyName} to ${what}`, run })
  }
  const { image: current } = await call(api, 'GET /skep/v1/backups')
  const image = current && (await nextImage(programs.restic, current))
  if (image !== current) {
    const run = () => call(api, 'POST /skep/v1/backups/image', { json: { image } })
    steps.push({ destination, text: `update backups to ${image}`, run })
  }
  return { steps, notes, unchecked, obstacles: [] }
}

/** @throws {Error} at the first step that fails, or at the end if an image is unchecked. */
export async function updateImages({ steps, unchecked }: ImagePlan, options: PlanOptions): Promise<void> {
  for (const { text, run } of steps) {
    printerOf(options)(`${destination}: ${text}`)
    await run()
  }
  if (unchecked.length > 0)
    throw new Error(`cannot update ${unchecked.join(' and ')}. Try again when the registry offers it`)
}
