/** Every kind of key that the store holds. `docs/reference/hardening.md` has a row for each. */
export const keyKinds = [
  'root CA',
  'join tokens',
  'WireGuard keys',
  'unlock key',
  "users' CA",
  'ACME account',
  "sites' keys",
  'data keys',
  'backup key',
  'backup credentials',
  'secrets',
  'own certificates',
  'storage secrets',
  'registry logins',
  'webhook',
  'configs',
  'variables and options',
] as const
export type KeyKind = (typeof keyKinds)[number]

/** The steps of `skep keys rotate`, in their order. See `src/manager/keys/DESIGN.md`. */
export const rotationSteps = ['root', 'swarm', 'managers', 'backups', 'finish'] as const
export type RotationStep = (typeof rotationSteps)[number]

/** The progress of a run of `skep keys rotate`, which replaces the swarm's keys step by step. */
export interface KeyRotation {
  readonly startedAtMs: number
  /** The last step that was committed. */
  readonly step: RotationStep
  /** The root CA certificate to replace. Absent if Skep cannot replace it. */
  readonly oldRootPem?: string
  /** When the step `swarm` revoked the credentials of all users. */
  readonly usersEndedAtMs?: number
  /** Why the leader cannot take the next step. Since cluster version 4. */
  readonly obstacle?: string
}

export function hasReached(rotation: KeyRotation | undefined, step: RotationStep): boolean {
  return rotation !== undefined && rotationSteps.indexOf(rotation.step) >= rotationSteps.indexOf(step)
}
