import type { LocalVolume } from '../../model/objects.js'
import type { MarkOld } from '../../wire/calls/inspect-data.js'
import type { LoopFactory } from '../loop/loop.js'

const needsMark = ({ oldSinceMs, isMarkedOld, hold }: LocalVolume) =>
  oldSinceMs !== undefined && isMarkedOld !== true && hold === undefined

/** Has the nodes write into the stamp of each old copy that it is old, because a restored swarm may lack the record. */
export function dataMarkLoop(mark: MarkOld): LoopFactory {
  return ({ env, store, newQueue }) => {
    const { view } = store
    const copies = newQueue()
    const addAll = () => copies.addAll(view.localVolumes.unsorted().filter(needsMark))

    async function markCopy(id: string): Promise<void> {
      const copy = view.localVolumes.get(id)
      const node = view.nodes.get(copy?.nodeId)
      if (copy?.oldSinceMs === undefined || !needsMark(copy) || node?.status.state !== 'ready') return
      await mark(node, copy, Math.floor(copy.oldSinceMs)).catch((error: unknown) => {
        env.log.warn({ node: node.id, volume: copy.source, err: error }, 'could not mark an old copy')
        throw error
      })
      await store.update((tx) => {
        if (tx.localVolumes.get(id)?.oldSinceMs === copy.oldSinceMs)
          tx.update('localVolumes', id, { isMarkedOld: true })
      })
    }

    addAll()
    return {
      name: 'old data',
      onChange({ table, id, before, after }) {
        if (table === 'localVolumes' && after !== undefined && needsMark(after)) copies.add(id)
        if (table === 'nodes' && before?.status.state !== 'ready' && after?.status.state === 'ready') addAll()
      },
      tick() {
        for (const id of copies.take()) copies.run(id, () => markCopy(id))
      },
    }
  }
}
