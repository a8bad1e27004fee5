// Gives each release of a service its state. Only stored decisions change a state: an update completes or fails, or a
// deployment stops answering for a service. See "Releases" in orchestrator/DESIGN.md.
import type { Release, Service } from '../../model/objects.js'
import {
  copyRelease,
  getFailedRelease,
  getFallbackRelease,
  isBetweenReleases,
  listEarlierReleases,
} from '../../model/services/releases.js'
import { isPaused, isRollback, isUpdating } from '../../model/services/update-state.js'
import { getStackName } from '../../model/stacks/stack.js'
import type { View } from '../../store/schema.js'
import { answersFor, findOpenDeployment } from '../policy/deployments.js'
import { listRevisions } from './revisions.js'

/**
 * - `trial`: a failure of its tasks counts against the release, and may roll it back.
 * - `good`: its trial is over, or it had none, like the first spec of `docker service create`. Its tasks only restart.
 * - `failed`: its update has failed. It waits for a person, or was rolled back.
 */
export type ReleaseState = 'trial' | 'good' | 'failed'

export interface JudgedRelease extends Release {
  readonly state: ReleaseState
}

/** Returns the service's newest release, then the one that an automatic rollback has just undone, then earlier ones. */
export function listReleases(view: View, service: Service): readonly JudgedRelease[] {
  const releases = [withState(service, getReleaseState(view, service))]
  const last = listRevisions(view, service.id).at(-1)
  if (isRollback(service) && last?.replacedBy === 'failure')
    releases.push(withState(getFailedRelease(service, last), 'failed'))
  for (const earlier of listEarlierReleases(service)) {
    if (releases.some(({ specVersion }) => specVersion === earlier.specVersion)) continue
    releases.push(withState(earlier, earlier === getFallbackRelease(service) ? 'good' : 'trial'))
  }
  return releases
}

const withState = (release: Release, state: ReleaseState): JudgedRelease => ({
  ...copyRelease(release),
  state,
})

/** Returns the state of the service's newest release. */
export function getReleaseState(view: View, service: Service): ReleaseState {
  // That includes a rollback, because the data may have changed since its release last worked.
  if (isUpdating(service)) return 'trial'
  const { updateStatus } = service
  if (isPaused(service) && updateStatus?.cause !== undefined) return 'failed'
  // With the failure action `continue`, an update completes even if all its slots have failed.
  if (updateStatus !== undefined && !isPaused(service)) return getFallbackRelease(service) ? 'failed' : 'good'

  const deployment = findOpenDeployment(view, getStackName(service))
  const isAnswered = deployment !== undefined && answersFor(deployment, service.spec.Name)
  // The failure of another service has paused the update.
  if (isPaused(service)) return isAnswered ? 'trial' : 'good'
  // The update has yet to begin, or the service had no task to replace.
  if (isAnswered && deployment.attempt.state === 'running') return 'trial'
  return isBetweenReleases(service) ? 'trial' : 'good'
}
