import type { Dependency } from '../../model/dependencies.js'
import type { ComposeService } from '../../model/objects.js'
import { writableMounts } from '../../model/service-data.js'
import { isJob } from '../../model/service-mode.js'
import type { ServiceSpec, UpdateConfig } from '../../model/spec/index.js'
import { isAwaited } from './dependencies.js'

/**
 * Makes updates and rollbacks start a new task before they stop the old one, if the two can safely overlap. Any order
 * in the Compose file takes precedence. This replaces no task, because the order is not part of a task's spec.
 * @param spec must mount the volumes of its image, unless the result is only for a dry run.
 */
export function withStartFirst(spec: ServiceSpec, dependencies: readonly Dependency[]): ServiceSpec {
  const { UpdateConfig: update, RollbackConfig: rollback } = spec
  const stopsFirst = update?.Order === 'stop-first' || rollback?.Order === 'stop-first'
  if (
    stopsFirst ||
    isJob(spec) ||
    isAwaited(spec, dependencies) ||
    writableMounts(spec).length > 0 ||
    usesHost(spec)
  )
    return spec
  // Without a config, the swarm replaces one task at a time. With a config that lacks `Parallelism`, it replaces all.
  const startFirst = (config?: UpdateConfig) => ({ Parallelism: 1, Order: 'start-first', ...config })
  return { ...spec, UpdateConfig: startFirst(update), RollbackConfig: startFirst(rollback) }
}

/** Tells the swarm which orders the file demands. It checks those of `withStartFirst` again for each task. */
export function toComposeService({ Name = '', UpdateConfig, RollbackConfig }: ServiceSpec): ComposeService {
  return {
    serviceName: Name,
    overlapsUpdates: UpdateConfig?.Order === 'start-first',
    overlapsRollbacks: RollbackConfig?.Order === 'start-first',
  }
}

/** Whether a task may hold something of its host that a second task cannot share, such as a port or a device. */
function usesHost({ Labels = {}, TaskTemplate: task, EndpointSpec: endpoint }: ServiceSpec): boolean {
  return (
    (endpoint?.Ports ?? []).some(({ PublishMode }) => PublishMode === 'host') ||
    (task?.Networks ?? []).some(({ Target }) => Target === 'host') ||
    (task?.ContainerSpec?.Mounts ?? []).some(({ Source = '' }) => /^\/dev(\/|$)/.test(Source)) ||
    ['skep.devices', 'skep.gpus'].some((label) => label in Labels) ||
    ['skep.pid', 'skep.ipc'].some((label) => Labels[label] === 'host') ||
    Labels['skep.privileged'] === 'true'
  )
}
