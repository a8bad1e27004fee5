// Database images, such as PostgreSQL's, run their init scripts only on an empty data directory. If a script fails, the
// next start skips the scripts, and the database looks healthy although it is only half initialized.
import { createdClusterMs, type Task } from '../../model/objects.js'
import { slowStartMs } from '../../model/services/sites.js'
import { runsInit } from '../data/failed-init.js'
import { findFailedInitProblems } from '../problems/data.js'
import type { CheckFailure, DeploymentCheck } from './check.js'

/**
 * Fails a deployment if one of its databases runs on half-initialized data, because an init script has failed. While an
 * init script is still running, the deployment waits for up to `slowStartMs`.
 */
export const checkInit: DeploymentCheck = ({ view, deployment, service, checkedForMs }) => {
  const failure = (text: string, isFinal: boolean): CheckFailure => ({
    cause: { kind: 'half-initialized', serviceName: service.spec.Name, text },
    isFinal,
  })
  const problem = findFailedInitProblems(view).find(({ services }) => services.includes(service.spec.Name))
  if (problem !== undefined) return failure(problem.text, true)

  // The wait needs a limit, because a database that uses only a Unix socket never opens a port.
  if (checkedForMs >= slowStartMs) return undefined
  const isNew = (task: Task) => createdClusterMs(task) >= deployment.attempt.startedAtMs
  const isInitializing = view.tasks.by('service', service.id).some((task) => isNew(task) && runsInit(task))
  return isInitializing ? failure('its new database does not listen yet', false) : undefined
}
