import type { Service } from '../../../model/objects.js'
import { isJob } from '../../../model/service-mode.js'
import type { ServiceSpec } from '../../../model/spec/index.js'
import { hasCompleted } from '../../../model/task-predicates.js'
import type { View } from '../../../store/store.js'

/**
 * Defaults a service's restart policy to `on-failure`, a compromise between Compose (never) and Swarm (always): a
 * one-shot service runs once, and a server survives a crash or a reboot. A service that publishes a port is assumed to
 * be a server, and keeps Swarm's default.
 */
export function withDefaultRestart(spec: ServiceSpec): ServiceSpec {
  const { TaskTemplate: task = {}, EndpointSpec: endpoint } = spec
  if (task.RestartPolicy !== undefined || isJob(spec) || (endpoint?.Ports ?? []).length > 0) return spec
  return { ...spec, TaskTemplate: { ...task, RestartPolicy: { Condition: 'on-failure' } } }
}

export function hasCompletedTask(view: View, { id }: Service): boolean {
  return view.tasks.by('service', id).some(hasCompleted)
}
