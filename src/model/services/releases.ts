// A release is one version of a service's spec, from which tasks are created. Its identity is its `specVersion`. Only
// this file knows how a service stores its releases. `manager/releases` adds their states and their history.

import type { Endpoint, GoodRelease, Release, Service, Task } from '../objects.js'
import { isPaused } from './update-state.js'

type Spec = Release['spec']

/** The releases of a service, by their roles. One release can have several roles. */
export interface Releases {
  /** The release that the service should run. A `Service` is itself this release. */
  readonly newest: Release
  /** While an update is unfinished: the last release that has worked. After a rollback, that may be the newest. */
  readonly good: GoodRelease | undefined
  /** The releases of earlier unfinished updates that still hold a slot, newest first. */
  readonly held: readonly Release[]
  /** The target of a rollback. After an automatic rollback, there is none. */
  readonly previous: Release | undefined
}

type Live = Pick<Service, keyof Release | 'good' | 'slotReleases'>
type Stored = Live & Pick<Service, 'previousSpec' | 'previousSpecVersion' | 'previousRegistryAuth'>
type StoredPatch = { -readonly [Field in keyof Stored]?: Stored[Field] | undefined }

export function getReleases(service: Stored): Releases {
  const { good, slotReleases: held = [], previousSpec: spec, previousSpecVersion = 0 } = service
  const previous = spec && toRelease(spec, previousSpecVersion, service.previousRegistryAuth)
  return { newest: service, good, held, previous }
}

/** Returns the patch that gives the named roles to other releases. */
export function setReleases(roles: Partial<Releases>) {
  const { newest, good, held, previous } = roles
  return {
    ...(newest && { spec: newest.spec, specVersion: newest.specVersion, registryAuth: newest.registryAuth }),
    ...('good' in roles && { good }),
    ...(held && { slotReleases: held.length === 0 ? undefined : held.map(copyRelease) }),
    ...('previous' in roles && {
      previousSpec: previous?.spec,
      previousSpecVersion: previous?.specVersion,
      previousRegistryAuth: previous?.registryAuth,
    }),
  } satisfies StoredPatch
}

/** The patch after which all slots restart with the newest release. */
export const onlyNewestRelease = setReleases({ good: undefined, held: [] })

/**
 * Returns the patch for an automatic rollback to `target`. It leaves no previous release, so that it cannot itself be
 * rolled back. The failed release becomes a revision, and its login stays here for `getFailedRelease`.
 */
export function undoRelease(failed: Release, target: Release, held: readonly Release[]) {
  const patch = setReleases({ newest: target, held, previous: undefined })
  return { ...patch, previousRegistryAuth: failed.registryAuth }
}

/** Returns the release that `undoRelease` has replaced. @param revision the one that it has become. */
export function getFailedRelease(service: Stored, revision: Omit<Release, 'registryAuth'>): Release {
  return toRelease(revision.spec, revision.specVersion, service.previousRegistryAuth)
}

export function toRelease(spec: Spec, specVersion: number, registryAuth: string | undefined): Release {
  return { spec, specVersion, ...(registryAuth !== undefined && { registryAuth }) }
}

/** Copies only the fields of a release, because the argument may be a whole service. */
export function copyRelease({ spec, specVersion, registryAuth }: Release): Release {
  return toRelease(spec, specVersion, registryAuth)
}

/** Whether the service stores a good or a held release, as it does until an update has worked. */
export function isBetweenReleases({ good, slotReleases }: Live): boolean {
  return good !== undefined || slotReleases !== undefined
}

/** Whether two versions of a service create their tasks from the same releases. Compares by identity. */
export function hasSameReleases(a: Live | undefined, b: Live | undefined): boolean {
  return a?.spec === b?.spec && a?.good === b?.good && a?.slotReleases === b?.slotReleases
}

/** Like `hasSameReleases`, but also compares the target of a rollback. */
export function hasSameStoredReleases(a: Stored, b: Stored): boolean {
  return hasSameReleases(a, b) && a.specVersion === b.specVersion && a.previousSpec === b.previousSpec
}

/** Returns the last good release if the service has a newer spec that has not succeeded yet. */
export function getFallbackRelease({ good, specVersion }: Live): GoodRelease | undefined {
  return good?.specVersion === specVersion ? undefined : good
}

/**
 * Returns the older releases that may still get new tasks. There are none once the service is back at its last good
 * release.
 */
export function listEarlierReleases({ good, slotReleases = [], specVersion }: Live): readonly Release[] {
  if (good === undefined) return slotReleases
  return good.specVersion === specVersion ? [] : [...slotReleases, good]
}

/** Returns the releases from which the service may get new tasks, the newest first. */
export function listLiveReleases(service: Live): readonly Release[] {
  return [service, ...listEarlierReleases(service)]
}

/** Returns the specs that the service may run: those of its live releases, and the one that a rollback restores. */
export function listStoredSpecs(service: Stored): readonly Spec[] {
  const specs = listLiveReleases(service).map(({ spec }) => spec)
  if (service.previousSpec !== undefined) specs.push(service.previousSpec)
  return specs
}

/** Returns a copy of the service in which `change` has replaced the spec of each release. */
export function mapSpecs(service: Service, change: (spec: Spec) => Spec): Service {
  const { good, slotReleases, previousSpec } = service
  const map = <T extends Release>(release: T): T => ({ ...release, spec: change(release.spec) })
  return {
    ...map(service),
    ...(good && { good: map(good) }),
    ...(slotReleases && { slotReleases: slotReleases.map(map) }),
    ...(previousSpec && { previousSpec: change(previousSpec) }),
  }
}

/** Returns the registry logins of all releases that the service stores, and that of a failed one. */
export function listRegistryAuths(service: Stored): readonly (string | undefined)[] {
  const { newest, good, held } = getReleases(service)
  return [
    newest.registryAuth,
    service.previousRegistryAuth,
    ...[good, ...held].map((one) => one?.registryAuth),
  ]
}

/** Returns the endpoints that only the earlier releases have. */
export function listEarlierEndpoints(service: Pick<Service, 'earlierEndpoints'>): readonly Endpoint[] {
  return service.earlierEndpoints ?? []
}

/** Returns the patch that stores the result of `listEarlierEndpoints`. */
export function setEarlierEndpoints(endpoints: readonly Endpoint[]) {
  return { earlierEndpoints: endpoints.length === 0 ? undefined : endpoints }
}

/**
 * Returns the live release with a task's `specVersion`. If there is none, returns the oldest live release, which is the
 * good one if any has worked. That happens after a scaling, which changes the service's version but keeps its tasks.
 */
export function getRelease(
  service: Service,
  { specVersion }: { readonly specVersion?: number | undefined },
): Release {
  const releases = listLiveReleases(service)
  return releases.find((release) => release.specVersion === specVersion) ?? releases.at(-1) ?? service
}

/**
 * Returns the release for a slot that has none: the last good one, unless a newer one has run on the service's data and
 * may have upgraded it. If none has worked yet, that is one that other slots run, or else the newest.
 */
export function getSafestRelease(service: Service): Release {
  if (service.good === undefined) return service.slotReleases?.[0] ?? service
  return getRelease(service, { specVersion: getFallbackRelease(service)?.versionOnData })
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
