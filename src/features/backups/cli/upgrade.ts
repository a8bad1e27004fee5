import { call } from '../../../routes/call.js'
import type { PlanImage } from '../../../cli/host/images.js'
import { systemImages } from '../../../model/images/system-images.js'

/** Plans the step of an upgrade that switches backups to a newer restic image. Returns undefined if none is needed. */
export const planResticImage: PlanImage = async (api, nextImage) => {
  const { image: current } = await call(api, 'GET /skep/v1/backups')
  const image = current && (await nextImage(systemImages.restic, current))
  if (image === current) return undefined
  return {
    text: `update backups to ${image}`,
    run: () => call(api, 'POST /skep/v1/backups/image', { json: { image } }),
  }
}
