import { createdClusterMs, type Task } from '../../model/objects.js'
import { slowStartMs } from '../../model/services/sites.js'
import type { View } from '../../store/schema.js'
import { runsInit } from '../data/failed-init.js'
import { failedInitProblems } from '../problems/data.js'
import type { DeploymentCheck } from './check.js'

/** Fails each deployment whose services run on half-initialized data. It first waits a while for running init scripts. */
export function initCheck(view: View): DeploymentCheck {
  return ({ deployment, services, checkedForMs }) => {
    const names = new Set(services.map(({ spec }) => spec.Name))
    const [cause] = failedInitProblems(view).flatMap(({ text, services: users }) =>
      users.flatMap((serviceName) =>
        names.has(serviceName) ? ({ kind: 'half-initialized', serviceName, text } as const) : [],
      ),
    )
    if (cause !== undefined) return Promise.resolve({ cause, isFinal: true })
    const isNew = (task: Task) => createdClusterMs(task) >= (deployment.attempt?.startedAtMs ?? 0)
    const busy = services.find(({ id }) => view.tasks.by('service', id).filter(isNew).some(runsInit))?.spec
      .Name
    // A database on a Unix socket never opens a port.
    if (busy === undefined || checkedForMs >= slowStartMs) return Promise.resolve(undefined)
    const text = 'its new database does not listen yet'
    return Promise.resolve({ cause: { kind: 'half-initialized', serviceName: busy, text }, isFinal: false })
  }
}
