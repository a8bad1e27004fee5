/** The names that engines accept for local volumes. */
export const volumeNamePattern = /^[a-zA-Z0-9][a-zA-Z0-9_.-]*$/

/** The names that a move or a restore can fill: those of volumes, and host paths without `.` or `..`. */
export const restoredNamePattern = /^(?:[a-zA-Z0-9][a-zA-Z0-9_.-]*|(?:\/(?!\.\.?(?:\/|$))[^/{]+)+)$/

/** The states of a volume move: first its steps in order, then the final states. A restore copies before it stops. */
export const moveStates = [
  'checking',
  'stopping',
  'copying',
  'installing',
  'done',
  'failed',
  'cancelled',
] as const

export type MoveState = (typeof moveStates)[number]

export function hasEnded({ state }: { readonly state: string }): boolean {
  return state === 'done' || state === 'failed' || state === 'cancelled'
}
