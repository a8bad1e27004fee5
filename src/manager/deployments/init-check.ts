// Database images, such as PostgreSQL's, run their init scripts only on an empty data directory. If a script fails, the
// next start skips the scripts, and the database looks healthy although it is only half initialized.
import { createdClusterMs } from '../../model/objects.js'
import { slowStartMs } from '../../model/services/sites.js'
import type { View } from '../../store/schema.js'
import { runsInit } from '../data/failed-init.js'
import { findFailedInitProblems } from '../problems/data.js'
import type { CheckFailure, DeploymentCheck, StableDeployment } from './check.js'

/**
 * Fails a deployment if one of its databases runs on half-initialized data, because an init script has failed. While an
 * init script is still running, the deployment waits for up to `slowStartMs`.
 */
export function initCheck(view: View): DeploymentCheck {
  return (trial) => Promise.resolve(findInitFailure(view, trial))
}

function findInitFailure(
  view: View,
  { deployment, services, checkedForMs }: StableDeployment,
): CheckFailure | undefined {
  const kind = 'half-initialized'
  const names = new Set(services.map(({ spec }) => spec.Name))
  for (const problem of findFailedInitProblems(view)) {
    const serviceName = problem.services.find((name) => names.has(name))
    if (serviceName !== undefined) return { cause: { kind, serviceName, text: problem.text }, isFinal: true }
  }

  // The wait needs a limit, because a database that uses only a Unix socket never opens a port.
  if (checkedForMs >= slowStartMs) return undefined
  const startedAtMs = deployment.attempt?.startedAtMs ?? 0
  for (const { id, spec } of services) {
    const newTasks = view.tasks.by('service', id).filter((task) => createdClusterMs(task) >= startedAtMs)
    if (newTasks.some(runsInit)) {
      const text = 'its new database does not listen yet'
      return { cause: { kind, serviceName: spec.Name, text }, isFinal: false }
    }
  }
  return undefined
}
