import type { Service } from '../../../model/objects.js'
import { isJob } from '../../../model/service-mode.js'
import type { ServiceSpec } from '../../../model/spec/index.js'
import { hasCompleted } from '../../../model/task-predicates.js'
import type { Tx } from '../../../store/store.js'
import { runsStably } from '../../orchestrator/index.js'

/**
 * Defaults a service's restart policy to `on-failure`, a compromise between Compose (never) and Swarm (always): a
 * one-shot service does not loop, and a server survives a crash or a reboot. A service that publishes a port is assumed
 * to be a server, and keeps Swarm's default.
 */
export function withDefaultRestart(spec: ServiceSpec): ServiceSpec {
  const { TaskTemplate: task = {}, EndpointSpec: endpoint } = spec
  if (task.RestartPolicy !== undefined || isJob(spec) || (endpoint?.Ports ?? []).length > 0) return spec
  return { ...spec, TaskTemplate: { ...task, RestartPolicy: { Condition: 'on-failure' } } }
}

/** Whether the service behaves like a one-shot service in a restart loop: a task has completed, and none stays up. */
export function keepsCompleting(tx: Tx, service: Service): boolean {
  const tasks = tx.tasks.by('service', service.id)
  return tasks.some(hasCompleted) && !tasks.some((task) => runsStably(service, task, tx.clusterMs))
}
