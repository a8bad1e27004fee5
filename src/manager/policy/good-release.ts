import { publishedText } from '../../model/host-ports.js'
import type { Service } from '../../model/objects.js'
import { fallbackOf, isFallback, isHeldBack } from '../../model/releases.js'
import { guardsOf, publishedRoute } from '../../model/sites.js'
import type { PortConfig, ServiceSpec } from '../../model/spec/index.js'
import { isDesired } from '../../model/task-predicates.js'
import { referencesOf } from '../../store/index-keys.js'
import type { View } from '../../store/schema.js'

// Finds the ports and objects that the last good release keeps, although the newest spec no longer names them.

/**
 * Returns the spec of the good release while tasks may come from it. Once an update has reached all slots, Docker's CLI
 * may report success, and scripts then remove the old secrets.
 */
export function goodSpecInUse(view: View, service: Service): ServiceSpec | undefined {
  const good = fallbackOf(service)
  if (good === undefined) return undefined
  const tasks = view.tasks.by('service', service.id)
  const isInUse = isHeldBack(service) || tasks.some((task) => isDesired(task) && isFallback(service, task))
  return isInUse ? good.spec : undefined
}

/** Returns the services that need a network, secret or config for their next tasks. */
export function servicesNeeding(view: View, kind: keyof typeof referencesOf, id: string): readonly Service[] {
  const uses = (spec: ServiceSpec = {}) => referencesOf[kind](spec).includes(id)
  return view.services
    .by(kind, id)
    .filter((service) => uses(service.spec) || uses(goodSpecInUse(view, service)))
}

/**
 * Returns the ports that only the good release publishes. Any other service may take them, so that a port can move in
 * one deployment. A port that would lead past a site's new protection closes at once.
 */
export function keptPorts(
  view: View,
  { id, spec, endpoint, good, goodEndpoint }: Service,
): readonly PortConfig[] {
  if (good === undefined || goodEndpoint === undefined) return []
  const current = new Set(endpoint?.ports.map(publishedText))
  const isUnguarded = (port: PortConfig) =>
    guardsOf(spec.Labels).length > 0 &&
    [spec, good.spec].some((one) => publishedRoute({ ...one, EndpointSpec: { Ports: [port] } }))
  return goodEndpoint.ports.filter(
    (port) =>
      !current.has(publishedText(port)) &&
      view.services.by('publishedPort', publishedText(port)).every((other) => other.id === id) &&
      !isUnguarded(port),
  )
}
