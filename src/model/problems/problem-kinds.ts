interface ProblemTraits {
  /**
   * A deployment's reaction to the problem once its services run:
   * - `reports`: its outcome is `troubled`.
   * - `waits`: the same, but only after a slow start can no longer explain the problem.
   * - `ignores`: it shows the problem and succeeds, because no deployment can repair it.
   * - `judges`: its own verdict on the services replaces the problem.
   */
  readonly deployment: 'reports' | 'waits' | 'ignores' | 'judges'
  /**
   * - `lasts`: an acknowledgement holds until the problem ends.
   * - `expires`: it holds for `acknowledgedForMs`, because the problem gets worse with time.
   * - `none`: Skep does not offer one.
   */
  readonly acknowledgement: 'lasts' | 'expires' | 'none'
  /** False if the problem only says that work is in progress. */
  readonly needsAction: boolean
  /** Set if the problem can keep running replicas from serving. A start, a restart or a scaling reports no other. */
  readonly blocksTraffic?: true
}

/**
 * The kinds of problems. The status lists them in this order, so a cause stands above its consequences.
 * `docs/reference/problems.md` describes each kind.
 */
const problemTraits = {
  'no-leader': { deployment: 'reports', acknowledgement: 'none', needsAction: true },
  'internal-error': { deployment: 'reports', acknowledgement: 'lasts', needsAction: true },
  'node-down': { deployment: 'reports', acknowledgement: 'lasts', needsAction: true },
  'manager-unreachable': { deployment: 'reports', acknowledgement: 'lasts', needsAction: true },
  'node-simulated': { deployment: 'reports', acknowledgement: 'lasts', needsAction: true },
  'disk-pressure': { deployment: 'reports', acknowledgement: 'lasts', needsAction: true },
  encryption: { deployment: 'reports', acknowledgement: 'lasts', needsAction: true },
  'network-broken': {
    deployment: 'reports',
    acknowledgement: 'lasts',
    needsAction: true,
    blocksTraffic: true,
  },
  'node-fault': { deployment: 'reports', acknowledgement: 'lasts', needsAction: true, blocksTraffic: true },
  'second-writer': { deployment: 'reports', acknowledgement: 'lasts', needsAction: true },
  failover: { deployment: 'ignores', acknowledgement: 'lasts', needsAction: true },
  'half-initialized': { deployment: 'reports', acknowledgement: 'lasts', needsAction: true },
  'data-left-behind': { deployment: 'reports', acknowledgement: 'lasts', needsAction: true },
  'data-unreachable': { deployment: 'reports', acknowledgement: 'lasts', needsAction: true },
  'move-stuck': { deployment: 'reports', acknowledgement: 'lasts', needsAction: true },
  'move-failed': { deployment: 'reports', acknowledgement: 'lasts', needsAction: true },
  'cluster-volume': { deployment: 'reports', acknowledgement: 'lasts', needsAction: true },
  'image-missing': { deployment: 'reports', acknowledgement: 'lasts', needsAction: true },
  'cron-hung': { deployment: 'reports', acknowledgement: 'lasts', needsAction: true },
  'cron-skipped': { deployment: 'reports', acknowledgement: 'lasts', needsAction: true },
  'port-taken': { deployment: 'reports', acknowledgement: 'lasts', needsAction: true, blocksTraffic: true },
  'not-listening': { deployment: 'waits', acknowledgement: 'lasts', needsAction: true, blocksTraffic: true },
  deployment: { deployment: 'judges', acknowledgement: 'lasts', needsAction: true },
  service: { deployment: 'judges', acknowledgement: 'lasts', needsAction: true },
  site: { deployment: 'reports', acknowledgement: 'lasts', needsAction: true, blocksTraffic: true },
  'no-failover': { deployment: 'ignores', acknowledgement: 'lasts', needsAction: true },
  backup: { deployment: 'ignores', acknowledgement: 'expires', needsAction: true },
  'no-backup': { deployment: 'reports', acknowledgement: 'lasts', needsAction: true },
  deploying: { deployment: 'judges', acknowledgement: 'none', needsAction: false },
  'key-rotation': { deployment: 'reports', acknowledgement: 'lasts', needsAction: true },
  'notify-failed': { deployment: 'reports', acknowledgement: 'expires', needsAction: true },
} as const satisfies Record<string, ProblemTraits>

export type ProblemKind = keyof typeof problemTraits

export const problemKinds = Object.keys(problemTraits) as readonly ProblemKind[]

export const acknowledgedForMs = 24 * 3600_000

/** Returns the traits of a kind. A newer daemon may report a kind that this client does not know. */
export function getTraits(kind: ProblemKind): ProblemTraits {
  return problemTraits[kind] ?? { deployment: 'reports', acknowledgement: 'lasts', needsAction: true }
}

/** Returns a problem's remedies up to the first command. The sentences before it name what only a person can do. */
export function pickNextStep<T extends { readonly command?: unknown }>(remedies: readonly T[]): readonly T[] {
  const first = remedies.findIndex(({ command }) => command !== undefined)
  return first === -1 ? remedies : remedies.slice(0, first + 1)
}
