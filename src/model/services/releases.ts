// A release is one version of a service's spec, from which tasks are created. During an update, a service has several:
// its current spec, the last one that worked (`good`), and any others that some replicas still run (`slotReleases`). A
// `Service` is itself a `Release`, the current one.

import type { GoodRelease, Release, Service, Task } from '../objects.js'
import { isPaused } from './update-state.js'

type Releases = Pick<Service, keyof Release | 'good' | 'slotReleases'>

/** Returns the last good release if the service has a newer spec that has not succeeded yet. */
export function getFallbackRelease({ good, specVersion }: Releases): GoodRelease | undefined {
  return good?.specVersion === specVersion ? undefined : good
}

/**
 * Returns the older releases that may still get new tasks. There are none once the service is back at its last good
 * release.
 */
export function listEarlierReleases({ good, slotReleases = [], specVersion }: Releases): readonly Release[] {
  if (good === undefined) return slotReleases
  return good.specVersion === specVersion ? [] : [...slotReleases, good]
}

/** Returns the releases from which the service may get new tasks, the newest first. */
export function listLiveReleases(service: Releases): readonly Release[] {
  return [service, ...listEarlierReleases(service)]
}

/** Returns the specs that the service may run: those of its live releases, and the one that a rollback restores. */
export function listStoredSpecs(service: Service): readonly Release['spec'][] {
  const specs = listLiveReleases(service).map(({ spec }) => spec)
  if (service.previousSpec !== undefined) specs.push(service.previousSpec)
  return specs
}

/**
 * Returns the live release with a task's `specVersion`. If there is none, returns the last good release, or else the
 * current spec. That happens after a scaling, which changes the service's version but keeps its tasks.
 */
export function getRelease(
  service: Service,
  { specVersion }: { readonly specVersion?: number | undefined },
): Release {
  const matching = listLiveReleases(service).find((release) => release.specVersion === specVersion)
  if (matching !== undefined) return matching
  return getFallbackRelease(service) ?? service
}

/** Whether the task belongs to a release that is newer than the last good one. */
export function isUnproven(service: Service, task: Task): boolean {
  const good = getFallbackRelease(service)
  return good !== undefined && getRelease(service, task) !== good
}

/** Whether the service must have no tasks, whatever its spec says. */
export const runsNoTasks = ({ isStopped, isComplete }: Service): boolean => isStopped ?? isComplete ?? false

/** Whether a user has stopped the service, or scaled it to zero. */
export function isSwitchedOff({ isStopped, spec }: Pick<Service, 'isStopped' | 'spec'>): boolean {
  return isStopped === true || spec.Mode?.Replicated?.Replicas === 0
}

/** Whether the rollout must not update more slots, because it is paused or waits for a dependency. */
export function isHeldBack(service: Service): boolean {
  return isPaused(service) || service.waitsFor !== undefined
}

/** Returns the unmet `depends_on` condition that blocks a task. Tasks of earlier releases are never blocked. */
export function getDependencyWait(
  service: Service | undefined,
  task: Omit<Task, 'version'>,
): string | undefined {
  if (service?.waitsFor === undefined || getRelease(service, task) !== service) return undefined
  if (task.specVersion === service.good?.specVersion) return undefined
  return service.waitsFor
}
