import { isDeepStrictEqual } from 'node:util'
import { call } from '../../../routes/call.js'
import { imageOf } from '../../../deploy/choose-image.js'
import type { PlanImage } from '../../../cli/host/images.js'
import { usesLocalImage } from '../../../model/local-images.js'
import { programs } from '../../../model/programs.js'
import { proxyName } from '../../../model/sites.js'
import { deployProxy, isOwnProxy } from './own-proxy.js'
import { proxyTemplate } from './proxy-service.js'

/** Plans the update of the proxy of `skep http on`: its image, its flags and its limits. */
export const planProxyImage: PlanImage = async (api, nextImage, { format }) => {
  const proxy = (await call(api, 'GET /services')).find(isOwnProxy)
  if (proxy === undefined) return undefined
  const current = imageOf(proxy.Spec)
  const image = usesLocalImage(proxy.Spec.Labels) ? current : await nextImage(programs.traefik, current)
  const spec = { ...proxy.Spec, TaskTemplate: proxyTemplate({ image }, proxy.Spec) }
  if (isDeepStrictEqual(spec, proxy.Spec)) return undefined
  return {
    text: `update ${proxyName} to ${image === current ? 'its new flags and limits' : image}`,
    async run() {
      if ((await deployProxy(api, spec, proxy, format)) !== 0)
        throw new Error(`${proxyName} was not updated. See "skep status ${proxyName}"`)
    },
  }
}
