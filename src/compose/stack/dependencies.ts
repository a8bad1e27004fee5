import type { Dependency } from '../../model/stacks/dependencies.js'
import type { ServiceSpec } from '../../model/spec/service-spec.js'
import type { ComposeModel } from '../model.js'

const conditions: Readonly<Record<string, Dependency['condition']>> = {
  service_healthy: 'healthy',
  service_completed_successfully: 'completed',
}

/** Converts `depends_on` to a list of dependencies, with the services' names in the swarm. */
export function toDependencies({ name: stack, services }: ComposeModel): readonly Dependency[] {
  return Object.entries(services).flatMap(([key, { depends_on: dependencies = {} }]) =>
    Object.entries(dependencies)
      // An optional dependency may name a service whose profile is not active. Skip it.
      .filter(([other]) => Object.hasOwn(services, other))
      .map(([other, { condition, required, restart = false }]) => ({
        serviceName: `${stack}_${key}`,
        dependsOn: `${stack}_${other}`,
        condition: conditions[condition] ?? 'started',
        required,
        restart,
      })),
  )
}

/** Whether another service depends on this one with `service_completed_successfully`. */
export function mustComplete(key: string, { services }: ComposeModel): boolean {
  return Object.values(services).some(
    ({ depends_on: dependencies }) => dependencies?.[key]?.condition === 'service_completed_successfully',
  )
}

/** Like `mustComplete`, for a service that is already converted. */
export function isAwaited({ Name }: ServiceSpec, dependencies: readonly Dependency[]): boolean {
  return dependencies.some(({ dependsOn, condition }) => dependsOn === Name && condition === 'completed')
}
