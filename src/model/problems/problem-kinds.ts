// A problem is a condition that `skep status` reports to the operator, such as a node that is down. This file lists the
// kinds of problems, and how deployments and acknowledgements treat each kind.

interface ProblemTraits {
  /**
   * How a deployment reacts if the problem exists after its services have started:
   * - `reports`: it ends with the outcome `troubled`.
   * - `waits`: it first waits, because the service may only be slow to start, and then reports the problem.
   * - `ignores`: it shows the problem and succeeds, because no deployment can fix it.
   * - `judges`: it leaves the problem out, because the deployment has its own verdict on these services.
   */
  readonly deployment: 'reports' | 'waits' | 'ignores' | 'judges'
  /**
   * How long the problem stays silent after a user acknowledges it:
   * - `lasts`: until the problem ends.
   * - `expires`: for `acknowledgedForMs`, because the problem gets worse with time.
   * - `none`: the problem cannot be acknowledged.
   */
  readonly acknowledgement: 'lasts' | 'expires' | 'none'
  /** False if the problem only says that work is in progress. */
  readonly needsAction: boolean
  /**
   * Set if the problem can keep requests from reaching running replicas. Starting, restarting or scaling a service
   * reports only these problems.
   */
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
  'no-spare-vote': { deployment: 'ignores', acknowledgement: 'lasts', needsAction: true },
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
  'operation-stuck': { deployment: 'reports', acknowledgement: 'lasts', needsAction: true },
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
  'site-down': { deployment: 'judges', acknowledgement: 'none', needsAction: true },
  site: { deployment: 'reports', acknowledgement: 'lasts', needsAction: true, blocksTraffic: true },
  unprotected: { deployment: 'ignores', acknowledgement: 'lasts', needsAction: true },
  'no-failover': { deployment: 'ignores', acknowledgement: 'lasts', needsAction: true },
  backup: { deployment: 'ignores', acknowledgement: 'expires', needsAction: true },
  'no-backup': { deployment: 'reports', acknowledgement: 'lasts', needsAction: true },
  drill: { deployment: 'ignores', acknowledgement: 'lasts', needsAction: true },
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

/** The commands of remedies that other code must recognise, for example to show a button in their place. */
export const remedyKinds = [
  'logs',
  'history',
  'inspect',
  'service-update',
  'service-rollback',
  'stack-rollback',
  'run',
  'backup',
  'restore',
] as const
export type RemedyKind = (typeof remedyKinds)[number]

/** Returns a problem's remedies up to and including the first command. The remedies before it are manual steps. */
export function pickNextStep<T extends { readonly command?: unknown }>(remedies: readonly T[]): readonly T[] {
  const first = remedies.findIndex(({ command }) => command !== undefined)
  return first === -1 ? remedies : remedies.slice(0, first + 1)
}
