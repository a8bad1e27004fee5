import type { Tx } from '../../../store/store.js'

/** See `ManagerPart.afterRecovery`. Since the stored state, the standby may have fallen behind, or have taken over. */
export function doubtPairs(tx: Tx): void {
  for (const { id, epoch } of tx.standbyPairs.list())
    tx.update('standbyPairs', id, { epoch: epoch + 1, sync: 'off', isUnconfirmed: true, proof: undefined })
}
