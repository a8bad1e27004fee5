// Reads the replica count, the restart policy and the update settings from a service spec, and fills in Docker's
// defaults for missing fields.
// Source: moby/swarmkit api/defaults/service.go.
import { nanosPerMs } from '../../model/text/duration.js'
import { monitorPeriodMs } from '../../model/services/monitor-period.js'
import type { Service, Task } from '../../model/objects.js'
import { isRollingBack } from '../../model/services/update-state.js'
import type { RestartPolicy, ServiceSpec } from '../../model/spec/index.js'
import { isActivePassive } from '../../model/services/active-passive.js'

/** Returns the desired number of replicas of a replicated service. */
export function getReplicaCount(spec: ServiceSpec): number {
  return spec.Mode?.Replicated?.Replicas ?? 1
}

export interface RestartRules {
  readonly condition: 'none' | 'on-failure' | 'any'
  readonly delayMs: number
  /** 0 means no limit. */
  readonly maxAttempts: number
  /** The window in which restart attempts are counted. 0 means forever. */
  readonly windowMs: number
}

const defaultDelayMs = 5000

export function getRestartRules(policy: RestartPolicy | undefined): RestartRules {
  const condition = policy?.Condition
  return {
    condition: condition === 'none' || condition === 'on-failure' ? condition : 'any',
    delayMs: policy?.Delay === undefined ? defaultDelayMs : policy.Delay / nanosPerMs,
    maxAttempts: policy?.MaxAttempts ?? 0,
    windowMs: (policy?.Window ?? 0) / nanosPerMs,
  }
}

export interface UpdateRules {
  /** Number of slots to update at a time. 0 means all. */
  readonly parallelism: number
  readonly delayMs: number
  readonly failureAction: 'pause' | 'continue' | 'rollback'
  readonly monitorMs: number
  readonly maxFailureRatio: number
  readonly order: 'stop-first' | 'start-first'
}

/**
 * Returns the settings of `UpdateConfig`, or those of `RollbackConfig` during a rollback. `isRollback` overrides that
 * choice.
 */
export function updateRules(
  service: Pick<Service, 'updateStatus'> & { readonly spec: ServiceSpec },
  isRollback = isRollingBack(service),
): UpdateRules {
  const { spec } = service
  const config = isRollback ? spec.RollbackConfig : spec.UpdateConfig
  const action = config?.FailureAction
  return {
    // Without a config, tasks are updated one at a time. A config without `Parallelism` updates all at once.
    // An active and a passive task never stop together.
    parallelism: config === undefined || isActivePassive(spec.Labels) ? 1 : (config.Parallelism ?? 0),
    delayMs: (config?.Delay ?? 0) / nanosPerMs,
    failureAction: action === 'continue' || action === 'rollback' ? action : 'pause',
    monitorMs: monitorPeriodMs(config),
    maxFailureRatio: config?.MaxFailureRatio ?? 0,
    order: config?.Order === 'start-first' ? 'start-first' : 'stop-first',
  }
}

/**
 * Whether the order is start-first only because that is the default of `skep deploy`, and not because the user asked
 * for it. `overlap-loop.ts` must then check whether each new task can run beside the old one.
 */
export function checksOverlap(service: Service): boolean {
  const { compose } = service
  const isDemanded = isRollingBack(service) ? compose?.overlapsRollbacks : compose?.overlapsUpdates
  return isDemanded === false && updateRules(service).order === 'start-first'
}

/** Returns the time of the task's status, by the leader's clock if known, otherwise by the node's. */
export function statusTimeMs({ status }: Pick<Task, 'status'>): number {
  return status.applied?.atMs ?? status.timestampMs
}
