import type { TableName } from '../model/objects.js'
import { referencesOf } from '../store/index-keys.js'
import type { Tx, View } from '../store/store.js'
import { wholeCluster, type LoopFactory } from './loop/loop.js'
import { listRollbackTargets } from './policy/revisions.js'

/** The loop reads the history of all services, so it handles a burst of changes at once. */
const delayMs = 1000

const watchedTables: readonly TableName[] = [
  'secrets',
  'configs',
  'services',
  'revisions',
  'deployments',
  'volumes',
]

/** Deletes the retired secrets and configs that nothing needs. See `Secret.isRetired`. */
export const createRetiredFilesLoop: LoopFactory = ({ store, newQueue }) => {
  const queue = newQueue()
  return {
    name: 'retired secrets and configs',
    onChange({ table }) {
      if (watchedTables.includes(table) && hasRetiredFiles(store.view)) queue.addAfter(wholeCluster, delayMs)
    },
    async tick() {
      queue.take()
      if (!hasRetiredFiles(store.view)) return
      await store.update((tx) => {
        removeUnneeded(tx, 'secret')
        removeUnneeded(tx, 'config')
      })
    },
  }
}

function hasRetiredFiles({ secrets, configs }: View): boolean {
  return secrets.countBy('state', 'retired') + configs.countBy('state', 'retired') > 0
}

function removeUnneeded(tx: Tx, kind: 'secret' | 'config'): void {
  const table = `${kind}s` as const
  const neededForRollback = new Set(listRollbackTargets(tx).flatMap(referencesOf[kind]))
  const volumeSecrets = tx.volumes.list().flatMap(({ spec }) => spec.Secrets ?? [])
  for (const { id, spec } of tx[table].by('state', 'retired')) {
    if (tx.services.countBy(kind, id) > 0 || volumeSecrets.some(({ Secret }) => Secret === id)) continue
    // A user who removes a secret expects its earlier values to go too.
    const nameExists = tx[table].countBy('name', spec.Name.toLowerCase()) > 0
    if (nameExists && neededForRollback.has(id)) continue
    tx.remove(table, id)
  }
}
