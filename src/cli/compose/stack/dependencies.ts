import type { Dependency } from '../../../model/dependencies.js'
import type { ComposeModel } from '../model.js'

const conditions: Readonly<Record<string, Dependency['condition']>> = {
  service_healthy: 'healthy',
  service_completed_successfully: 'completed',
}

/** Services have their names in the swarm. */
export function toDependencies({ name: stack, services }: ComposeModel): readonly Dependency[] {
  return Object.entries(services).flatMap(([key, { depends_on: dependencies = {} }]) =>
    Object.entries(dependencies)
      // One that is not required may belong to another profile.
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

/** Whether another service waits for this one to end. */
export function mustComplete(key: string, { services }: ComposeModel): boolean {
  return Object.values(services).some(
    ({ depends_on: dependencies }) => dependencies?.[key]?.condition === 'service_completed_successfully',
  )
}
