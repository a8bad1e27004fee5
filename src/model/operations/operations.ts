import type { OperationKindName, OperationStatus, OperationStep } from '../objects.js'

/** Returns the ID of the latest operation of a kind on a subject, such as `backup-db.1`. It is safe in a URL. */
export const getOperationId = (kind: OperationKindName, subject: string): string =>
  `${kind}-${subject.replaceAll(/[^\w.-]/g, '_')}`

export const cancellableKinds: ReadonlySet<string> = new Set<OperationKindName>([
  'move',
  'restore',
  'restore-set',
  'restore-lost',
  'drain',
])

export const keyRotationId = 'rotate-keys'

export function running(step: OperationStep, message: string, obstacle?: string): OperationStatus {
  return { state: 'running', step, message, ...(obstacle && { obstacle }) }
}

export const done = (message: string): OperationStatus => ({ state: 'done', step: 'ended', message })

export const undone = (message: string): OperationStatus => ({ state: 'undone', step: 'ended', message })
