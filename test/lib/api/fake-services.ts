import { DaemonError } from '../../../src/client/client.js'
import { Filters } from '../../../src/model/filters.js'
import type { ServiceSpec } from '../../../src/model/spec/index.js'
import type { Api } from '../../../src/routes/call.js'
import { replyTo } from './replies.js'

/** A daemon that lists and inspects these services. @param respond returns the response for any other path. */
export function fakeServices(
  services: readonly { readonly ID?: string; readonly Spec: ServiceSpec }[],
  respond: (path: string) => unknown = () => undefined,
): Api {
  const json = async (_: string, url: string) => {
    const { pathname, searchParams } = new URL(url, 'http://skepd')
    if (pathname === '/services') {
      const filters = Filters.parse(Object.fromEntries(searchParams))
      const selected = services.filter(
        ({ Spec }) =>
          filters.allowsPrefix('name', Spec.Name ?? '') && filters.allowsLabels('label', Spec.Labels),
      )
      return replyTo('GET /services', selected)
    }
    if (!pathname.startsWith('/services/')) return respond(pathname)
    const service = services.find(({ Spec }) => pathname === `/services/${Spec.Name}`)
    if (service === undefined) throw new DaemonError(404, 'service not found')
    return replyTo('GET /services/{id}', service)
  }
  return { json }
}
