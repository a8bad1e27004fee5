// During an update, some replicas still run an earlier release (version of the service's spec), and restart with it.
// This file finds the ports, networks, secrets and configs that such releases still need, although the newest spec no
// longer names them.
import { isDeepStrictEqual } from 'node:util'
import { formatPublishedPort } from '../../model/networks/host-ports.js'
import type { Release, Service } from '../../model/objects.js'
import {
  listEarlierReleases,
  isHeldBack,
  listLiveReleases,
  getRelease,
  listEarlierEndpoints,
  onlyNewestRelease,
} from '../../model/services/releases.js'
import { findPublishedRoute, listAccessRules } from '../../model/services/sites.js'
import type { PortConfig, ServiceSpec } from '../../model/spec/index.js'
import { getStackName } from '../../model/stacks/stack.js'
import { isDesired } from '../../model/tasks/task-predicates.js'
import { referencesOf } from '../../store/index-keys.js'
import type { Tx, View } from '../../store/store.js'

/**
 * Returns the specs from which the service may still create tasks, newest first. An earlier release drops out as soon as
 * no slot runs it: Docker's CLI may report success at that point, and scripts then remove the old secrets.
 */
export function listSpecsInUse(view: View, service: Service): readonly Service['spec'][] {
  const specs = [service.spec]
  for (const release of listEarlierReleases(service)) {
    if (isReleaseInUse(view, service, release)) specs.push(release.spec)
  }
  return specs
}

function isReleaseInUse(view: View, service: Service, release: Release): boolean {
  if (isHeldBack(service) || service.isStopped) return true
  const tasks = view.tasks.by('service', service.id)
  return tasks.some((task) => isDesired(task) && getRelease(service, task) === release)
}

/**
 * Makes services forget their earlier releases if one of these releases uses a secret, config or network that a user is
 * removing. Docker allows that removal during an update, and scripts rely on it. A service keeps its releases while its
 * update is paused or waits for a dependency, because its replicas still restart with them.
 * @param uses whether a spec needs the object.
 */
export function dropEarlierReleases(tx: Tx, uses: (spec: ServiceSpec) => boolean): void {
  for (const service of tx.services.unsorted()) {
    if (isHeldBack(service) || !tx.visibility.includes(getStackName(service))) continue
    if (listEarlierReleases(service).some(({ spec }) => uses(spec)))
      tx.update('services', service.id, onlyNewestRelease)
  }
}

/** Returns the services that need a network, secret or config for their next tasks. */
export function listServicesNeeding(
  view: View,
  kind: keyof typeof referencesOf,
  id: string,
): readonly Service[] {
  const uses = (spec: ServiceSpec) => referencesOf[kind](spec).includes(id)
  return view.services.by(kind, id).filter((service) => listSpecsInUse(view, service).some(uses))
}

/** Returns the ports that stay open during an update, although only earlier releases publish them. */
export function listKeptPorts(view: View, service: Service): readonly PortConfig[] {
  const earlierPorts = listEarlierEndpoints(service).flatMap(({ ports }) => ports)
  const allPorts = [...(service.endpoint?.ports ?? []), ...earlierPorts]

  const kept: PortConfig[] = []
  for (const port of earlierPorts) {
    if (findReleaseWithPort(service, port) === undefined) continue
    const published = formatPublishedPort(port)
    // The newest release that publishes a port owns it.
    if (allPorts.find((other) => formatPublishedPort(other) === published) !== port) continue
    // Give the port up if another service publishes it, so that one deployment can move a port between services.
    if (view.services.by('publishedPort', published).some(({ id }) => id !== service.id)) continue
    if (bypassesAccessRules(service, port)) continue
    kept.push(port)
  }
  return kept
}

/**
 * Whether clients could reach a site (a service behind Skep's HTTP proxy) directly through this port, and so bypass the
 * password or the list of allowed addresses that the proxy enforces.
 */
function bypassesAccessRules(service: Service, port: PortConfig): boolean {
  if (listAccessRules(service.spec.Labels).length === 0) return false
  return listLiveReleases(service).some(({ spec }) =>
    findPublishedRoute({ ...spec, EndpointSpec: { Ports: [port] } }),
  )
}

/** Returns the earlier release to which a port of `listEarlierEndpoints` belongs. */
export function findReleaseWithPort(service: Service, port: PortConfig): Release | undefined {
  const endpoint = listEarlierEndpoints(service).find(({ ports }) => ports.includes(port))
  return listEarlierReleases(service).find(({ spec }) => isDeepStrictEqual(spec.EndpointSpec, endpoint?.spec))
}
