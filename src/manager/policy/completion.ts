import { memoize } from '../../env/memoize.js'
import type { Service } from '../../model/objects.js'
import { isJob } from '../../model/service-mode.js'
import type { View } from '../../store/schema.js'

/**
 * Whether the service is meant to end: it is a job, or another service waits for it to complete. Any other service is
 * a server, so it is down after any exit, also with code 0.
 */
export function mustComplete(view: Pick<View, 'services'>, { spec }: Service): boolean {
  return isJob(spec) || awaitedNames(view.services.list()).has(spec.Name ?? '')
}

/** Keyed by the list of services, which the store replaces whenever a service changes. */
const awaitedNames = memoize((services: readonly Service[]): ReadonlySet<string> => {
  const dependencies = services.flatMap(({ dependsOn = [] }) => dependsOn)
  return new Set(
    dependencies.flatMap(({ dependsOn, condition }) => (condition === 'completed' ? dependsOn : [])),
  )
})
