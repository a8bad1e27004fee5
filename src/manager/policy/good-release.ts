// Finds the ports and objects that earlier releases keep, although the newest spec no longer names them.
import { isDeepStrictEqual } from 'node:util'
import { publishedText } from '../../model/networks/host-ports.js'
import type { Release, Service } from '../../model/objects.js'
import { earlierReleases, isHeldBack, liveReleases, getRelease } from '../../model/services/releases.js'
import { publishedRoute, listAccessRules } from '../../model/services/sites.js'
import type { PortConfig, ServiceSpec } from '../../model/spec/index.js'
import { getStackName } from '../../model/stacks/stack.js'
import { isDesired } from '../../model/tasks/task-predicates.js'
import { referencesOf } from '../../store/index-keys.js'
import type { Tx, View } from '../../store/store.js'

/**
 * Returns the specs from which tasks may still come, the newest first. Once an update has reached all slots, Docker's
 * CLI may report success, and scripts then remove the old secrets.
 */
export function specsInUse(view: View, service: Service): readonly Service['spec'][] {
  const isInUse = (release: Release) =>
    isHeldBack(service) ||
    service.isStopped ||
    view.tasks
      .by('service', service.id)
      .some((task) => isDesired(task) && getRelease(service, task) === release)
  return [service, ...earlierReleases(service).filter(isInUse)].map(({ spec }) => spec)
}

/**
 * Prepares a user's removal of a secret, config or network. Scripts for Docker remove such an object while the update
 * that drops it runs, so that update gives up its earlier releases. One that is paused or waits needs them, and keeps them.
 * @param uses whether a spec needs the object.
 */
export function dropEarlierReleases(tx: Tx, uses: (spec: ServiceSpec) => boolean): void {
  for (const service of tx.services.unsorted()) {
    if (isHeldBack(service) || !tx.visibility.includes(getStackName(service))) continue
    if (earlierReleases(service).some(({ spec }) => uses(spec)))
      tx.update('services', service.id, { good: undefined, slotReleases: undefined })
  }
}

/** Returns the services that need a network, secret or config for their next tasks. */
export function servicesNeeding(view: View, kind: keyof typeof referencesOf, id: string): readonly Service[] {
  const uses = (spec: ServiceSpec) => referencesOf[kind](spec).includes(id)
  return view.services.by(kind, id).filter((service) => specsInUse(view, service).some(uses))
}

/**
 * Returns the ports that only earlier releases publish. Any other service may take them, so that a port can move in one
 * deployment. A port that would lead past a site's new protection closes at once.
 */
export function keptPorts(view: View, service: Service): readonly PortConfig[] {
  const { id, spec, endpoint, earlierEndpoints } = service
  if (earlierEndpoints === undefined) return []
  const bypassesAccessRules = (port: PortConfig) =>
    listAccessRules(spec.Labels).length > 0 &&
    liveReleases(service).some((release) =>
      publishedRoute({ ...release.spec, EndpointSpec: { Ports: [port] } }),
    )
  const all = [endpoint ?? [], earlierEndpoints].flat().flatMap(({ ports }) => ports)
  return earlierEndpoints
    .flatMap(({ ports }) => ports)
    .filter(
      (port) =>
        releaseWithPort(service, port) !== undefined &&
        all.find((other) => publishedText(other) === publishedText(port)) === port &&
        view.services.by('publishedPort', publishedText(port)).every((other) => other.id === id) &&
        !bypassesAccessRules(port),
    )
}

/** Returns the earlier release to which a port of `Service.earlierEndpoints` belongs. */
export function releaseWithPort(service: Service, port: PortConfig): Release | undefined {
  const endpoint = service.earlierEndpoints?.find(({ ports }) => ports.includes(port))
  return earlierReleases(service).find(({ spec }) => isDeepStrictEqual(spec.EndpointSpec, endpoint?.spec))
}
