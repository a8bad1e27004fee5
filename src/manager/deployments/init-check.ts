import type { View } from '../../store/schema.js'
import { failedInitProblems } from '../problems/data.js'
import type { DeploymentCheck } from './check.js'

/** Fails each deployment whose services run on half-initialized data. */
export function initCheck(view: View): DeploymentCheck {
  return ({ services }) => {
    const names = new Set(services.map(({ spec }) => spec.Name))
    const [cause] = failedInitProblems(view).flatMap(({ text, services: users }) =>
      users.flatMap((serviceName) =>
        names.has(serviceName) ? ({ kind: 'half-initialized', serviceName, text } as const) : [],
      ),
    )
    return Promise.resolve(cause && { cause, isFinal: true })
  }
}
