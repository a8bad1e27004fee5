// When a replica's data moves to another node, the files that stay behind become an "old copy". This loop has their
// node note that on the directory itself. A swarm that is later restored from an earlier backup can then still tell
// that these files are outdated.
import { isCurrent } from '../../model/volumes/local-volumes.js'
import type { LocalVolume } from '../../model/objects.js'
import type { View } from '../../store/schema.js'
import type { MarkOld } from '../../wire/calls/inspect-data.js'
import type { LoopFactory } from '../loop/loop.js'
import { listCopies } from './copies.js'

/**
 * Whether the node has yet to mark an old copy on its disk. In a restored swarm, that waits until the data is located
 * and this copy's node has been asked, because the copy may turn out to be the newest.
 */
function needsMark(view: View, copy: LocalVolume): boolean {
  if (isCurrent(copy) || copy.isMarkedOld === true || copy.lock !== undefined) return false
  const isInDoubt = ({ isUnconfirmed, unsearched }: LocalVolume) =>
    isUnconfirmed ?? unsearched?.nodes.some(({ nodeId }) => nodeId === copy.nodeId)
  return !copy.isNewer && !listCopies(view, copy).some(isInDoubt)
}

/** Tells the nodes to mark each old copy on disk, and records that in `LocalVolume.isMarkedOld`. */
export function createDataMarkLoop(mark: MarkOld): LoopFactory {
  return ({ env, store, newQueue }) => {
    const { view } = store
    const copies = newQueue()
    const add = (records: readonly LocalVolume[]) =>
      copies.addAll(records.filter((copy) => needsMark(view, copy)))

    async function markCopy(id: string): Promise<void> {
      const copy = view.localVolumes.get(id)
      const node = view.nodes.get(copy?.nodeId)
      if (copy?.oldSinceMs === undefined || !needsMark(view, copy) || node?.status.state !== 'ready') return
      await mark(node, copy, Math.floor(copy.oldSinceMs)).catch((error: unknown) => {
        env.log.warn({ node: node.id, volume: copy.source, err: error }, 'could not mark an old copy')
        throw error
      })
      await store.update((tx) => {
        if (tx.localVolumes.get(id)?.oldSinceMs === copy.oldSinceMs)
          tx.update('localVolumes', id, { isMarkedOld: true })
      })
    }

    add(view.localVolumes.unsorted())
    return {
      name: 'old data',
      onChange({ table, before, after }) {
        if (table === 'localVolumes' && (before?.isUnconfirmed || before?.unsearched))
          add(listCopies(view, before))
        else if (table === 'localVolumes' && after !== undefined) add([after])
        if (table === 'nodes' && before?.status.state !== 'ready' && after?.status.state === 'ready')
          add(view.localVolumes.unsorted())
      },
      tick: () => copies.runEach(markCopy),
    }
  }
}
