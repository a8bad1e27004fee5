/** The meaning of an update's state. Other code uses these traits, and never compares the states themselves. */

export interface UpdateTraits {
  /** A `paused` update waits for a new spec, because too many of its tasks have failed. */
  readonly phase: 'running' | 'paused' | 'completed'
  /** Whether the service returns, or has returned, to its previous spec. */
  readonly isRollback: boolean
}

/** The keys are Docker's names, which the API and the store use. */
const traits = {
  updating: { phase: 'running', isRollback: false },
  paused: { phase: 'paused', isRollback: false },
  completed: { phase: 'completed', isRollback: false },
  rollback_started: { phase: 'running', isRollback: true },
  rollback_paused: { phase: 'paused', isRollback: true },
  rollback_completed: { phase: 'completed', isRollback: true },
} as const satisfies Readonly<Record<string, UpdateTraits>>

export type UpdateState = keyof typeof traits
export const updateStates = Object.keys(traits) as readonly UpdateState[]

/** Interprets a state from the API. A service without a known state counts as one whose update has completed. */
export function updateTraits(state: string | undefined): UpdateTraits {
  return traits[updateStates.find((known) => known === state) ?? 'completed']
}

interface Updatable {
  readonly updateStatus?: { readonly state: UpdateState; readonly cause?: object }
}

const getUpdateTraits = ({ updateStatus }: Updatable): UpdateTraits =>
  traits[updateStatus?.state ?? 'completed']

/** Whether an update or a rollback is replacing the service's tasks. */
export const isUpdating = (service: Updatable): boolean => getUpdateTraits(service).phase === 'running'

export const isPaused = (service: Updatable): boolean => getUpdateTraits(service).phase === 'paused'

/** Whether the service's latest update or rollback has counted a failed slot. */
export function hasFailures(service: {
  readonly updateStatus?: { readonly rollout?: { readonly failures: number } }
}): boolean {
  return (service.updateStatus?.rollout?.failures ?? 0) > 0
}

/** Whether an update or a rollback is running or paused. */
export const isMidUpdate = (service: Updatable): boolean => getUpdateTraits(service).phase !== 'completed'

/** Whether the service's spec comes from a rollback, which may have completed. */
export const isRollback = (service: Updatable): boolean => getUpdateTraits(service).isRollback

/** Whether a rollback is running or paused. */
export const isRollingBack = (service: Updatable): boolean => isRollback(service) && isMidUpdate(service)

/** Whether the service's spec comes from the rollback of a failed update, and that rollback has not failed itself. */
export const isAutoRollback = (service: Updatable): boolean =>
  isRollback(service) && !isPaused(service) && service.updateStatus?.cause !== undefined

export const isRolledBack = (service: Updatable): boolean => isRollback(service) && !isMidUpdate(service)

interface Judgeable {
  readonly spec: { readonly Labels?: Readonly<Record<string, string>> }
  readonly updateStatus?: { readonly state: UpdateState; readonly verdict?: string }
}

/** Whether an update first replaces one task (the canary), and compares its error rate with the old tasks' rate. */
export const isJudgedByTraffic = ({ spec }: Judgeable): boolean =>
  spec.Labels?.['skep.update.errors'] !== undefined

/** Whether the spec must pass a canary check before it may replace all tasks. A rollback needs no check. */
export const lacksVerdict = (service: Judgeable): boolean =>
  isJudgedByTraffic(service) && !isRollback(service) && service.updateStatus?.verdict === undefined

/** Whether a running update is waiting for the result of its canary. */
export const awaitsVerdict = (service: Judgeable): boolean => lacksVerdict(service) && isUpdating(service)
