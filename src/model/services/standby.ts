// A service with the label `skep.standby` runs a database in two replicas: a primary and its standby.
import type { PairSlot, Task } from '../objects.js'
import type { ServiceSpec } from '../spec/index.js'

export const standbyLabel = 'skep.standby'

export const hasStandby = (labels: ServiceSpec['Labels']): boolean => labels?.[standbyLabel] !== undefined

/** Whether a task belongs to a database with a standby, and is not its primary. */
export const isStandbyTask = (task: Pick<Task, 'serviceAnnotations' | 'databaseRole'>): boolean =>
  hasStandby(task.serviceAnnotations.labels) && task.databaseRole !== 'primary'

export const otherSlot = (slot: PairSlot): PairSlot => (slot === 1 ? 2 : 1)

/**
 * Adds the standby's replica to a spec with the label, and takes it away again with the label.
 * @param before the service's stored spec.
 */
export function withStandbyReplica(spec: ServiceSpec, before: ServiceSpec | undefined): ServiceSpec {
  const replicas = spec.Mode?.Replicated?.Replicas
  const scale = (Replicas: number) => ({ ...spec, Mode: { Replicated: { Replicas } } })
  if (hasStandby(spec.Labels)) return replicas === 1 ? scale(2) : spec
  return replicas === 2 && hasStandby(before?.Labels) ? scale(1) : spec
}

/** A database with a standby, as the status shows it. `StandbyStateSchema` describes the fields. */
export interface StandbyStatus {
  readonly serviceName: string
  readonly generation: number
  readonly isProtected: boolean
  readonly reason?: string
  readonly primary: ReplicaPlace
  readonly standby: ReplicaPlace
}

interface ReplicaPlace {
  readonly replica: string
  readonly hostname?: string
  readonly taskId?: string
}
