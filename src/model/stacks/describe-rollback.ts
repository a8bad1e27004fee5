interface HistoryEntry {
  readonly kind?: string
  readonly restores?: number
  readonly changes: readonly { readonly name: string }[]
}

/** Names an entry of a stack's history that is a rollback, such as `Rollback to #2` or `Automatic rollback of shop_web`. */
export function describeRollback({ kind, restores, changes }: HistoryEntry): string | undefined {
  if (kind !== 'rollback' && kind !== 'automatic-rollback') return undefined
  if (restores !== undefined) return `Rollback to #${restores}`
  const noun = kind === 'rollback' ? 'Rollback' : 'Automatic rollback'
  return changes.length === 0 ? noun : `${noun} of ${changes.map(({ name }) => name).join(', ')}`
}
