// In an active-passive service, one replica serves, and the other waits on another node to replace it. A label makes a
// service so (`LabelDefinition.isActivePassive`), and that label's feature gives the tasks their roles.
import { labelDefinitions, type Labels } from '../labels/index.js'
import type { Task } from '../objects.js'
import type { ServiceSpec } from '../spec/index.js'

const labelNames = [...labelDefinitions].flatMap(([name, label]) => (label.isActivePassive ? name : []))

/** Returns the name of the label that makes a service active-passive. */
export function findActivePassiveLabel(labels: Labels): string | undefined {
  return labelNames.find((name) => labels?.[name] !== undefined)
}

export const isActivePassive = (labels: Labels): boolean => findActivePassiveLabel(labels) !== undefined

/** Whether a task serves nobody, although it may run. A new task is passive until it gets the role `active`. */
export function isPassive(task: Pick<Task, 'serviceAnnotations' | 'replicaRole'>): boolean {
  return task.replicaRole !== 'active' && isActivePassive(task.serviceAnnotations.labels)
}

/**
 * Adds the passive replica to an active-passive spec, and takes it away again with the label.
 * @param before the service's stored spec.
 */
export function withPassiveReplica(spec: ServiceSpec, before: ServiceSpec | undefined): ServiceSpec {
  const replicas = spec.Mode?.Replicated?.Replicas
  const scale = (Replicas: number) => ({ ...spec, Mode: { Replicated: { Replicas } } })
  if (isActivePassive(spec.Labels)) return replicas === 1 ? scale(2) : spec
  return replicas === 2 && isActivePassive(before?.Labels) ? scale(1) : spec
}
