import type { SwarmSpec } from '../spec/index.js'

/** Defaults for the spec of a new cluster. Source: moby/swarmkit manager/manager.go. */
export const defaultSwarmSpec = {
  Name: 'default',
  Labels: {},
  Orchestration: { TaskHistoryRetentionLimit: 5 },
  Raft: {
    SnapshotInterval: 10000,
    KeepOldSnapshots: 0,
    LogEntriesForSlowFollowers: 500,
    ElectionTick: 10,
    HeartbeatTick: 1,
  },
  Dispatcher: { HeartbeatPeriod: 5_000_000_000 },
  CAConfig: { NodeCertExpiry: 7_776_000_000_000_000 },
  TaskDefaults: {},
  EncryptionConfig: { AutoLockManagers: false },
} as const satisfies SwarmSpec

export const defaultAddressPools: readonly string[] = ['10.0.0.0/8']
export const defaultSubnetSize = 24
export const defaultDataPathPort = 4789

/** Builds the spec of a new cluster. Values in `requested` override the defaults. */
export function initialSwarmSpec(requested: SwarmSpec | undefined, autoLock: boolean): SwarmSpec {
  return mergedSwarmSpec(defaultSwarmSpec, requested, autoLock)
}

/**
 * Merges `requested` into `spec`, ignoring fields that have Go's zero value. This can turn autolock on, but not off.
 * Behaviour: moby daemon/cluster/convert/swarm.go, MergeSwarmSpecToGRPC.
 */
export function mergedSwarmSpec(
  spec: SwarmSpec,
  requested: SwarmSpec | undefined,
  autoLock: boolean,
): SwarmSpec {
  const hasNewLabels = Object.keys(requested?.Labels ?? {}).length > 0
  const labels = hasNewLabels ? requested?.Labels : spec.Labels
  return {
    ...spec,
    Labels: { ...labels },
    Orchestration: mergeSection(spec.Orchestration, requested?.Orchestration),
    Raft: mergeSection(spec.Raft, requested?.Raft),
    Dispatcher: mergeSection(spec.Dispatcher, requested?.Dispatcher),
    CAConfig: mergeSection(spec.CAConfig, requested?.CAConfig),
    TaskDefaults: mergeSection(spec.TaskDefaults, requested?.TaskDefaults),
    EncryptionConfig: { AutoLockManagers: autoLock || hasAutoLock(requested) || hasAutoLock(spec) },
  }
}

function hasAutoLock(spec: SwarmSpec | undefined): boolean {
  return spec?.EncryptionConfig?.AutoLockManagers ?? false
}

function mergeSection<T extends object>(current: T | undefined, requested: T | undefined): T {
  return { ...current, ...omitZeroValues(requested) } as T
}

function omitZeroValues(given: object | undefined): object {
  const isZero = (value: unknown) => value === undefined || value === 0 || value === '' || value === false
  return Object.fromEntries(Object.entries(given ?? {}).filter(([, value]) => !isZero(value)))
}
