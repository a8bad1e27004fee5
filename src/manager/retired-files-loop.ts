import type { TableName } from '../model/objects.js'
import { referencesOf } from '../store/index-keys.js'
import type { Tx, View } from '../store/store.js'
import { wholeCluster, type LoopFactory } from './loop/loop.js'
import { listRollbackTargets } from './releases/revisions.js'

/** A tick reads the history of all services, so wait this long to handle a burst of changes in one tick. */
const delayMs = 1000

const watchedTables: readonly TableName[] = [
  'secrets',
  'configs',
  'services',
  'revisions',
  'deployments',
  'volumes',
]

/**
 * Control loop that deletes retired secrets and configs. An object is retired when a stack gives its name to new data.
 * It is kept for as long as a service or a volume uses it, or a rollback could need it.
 */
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
    // If no object has the name any longer, a user has removed it. Its earlier values then go too, even if a rollback
    // could use them.
    const nameExists = tx[table].countBy('name', spec.Name.toLowerCase()) > 0
    if (nameExists && neededForRollback.has(id)) continue
    tx.remove(table, id)
  }
}
