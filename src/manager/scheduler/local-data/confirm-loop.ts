import { faultOf } from '../../../model/data-check.js'
import type { InspectData } from '../../../wire/calls/inspect-data.js'
import type { LoopFactory } from '../../loop/loop.js'

/**
 * After a restore of the swarm, asks the nodes whether they still have the recorded data (`LocalVolume.isUnconfirmed`).
 * It asks again until they do, because a user may put the files back.
 */
export function dataConfirmLoop(inspect: InspectData): LoopFactory {
  return ({ store, newQueue }) => {
    const { view } = store
    const copies = newQueue()
    const unconfirmed = view.localVolumes.unsorted().filter(({ isUnconfirmed }) => isUnconfirmed)

    async function confirm(id: string): Promise<void> {
      const copy = view.localVolumes.get(id)
      const node = view.nodes.get(copy?.nodeId)
      if (copy?.isUnconfirmed !== true || node === undefined) return
      const [facts] = (await inspect(node, [copy])) ?? []
      if (facts === undefined || faultOf(facts, { stamp: copy.stamp ?? { atMs: 0 } }) !== undefined)
        throw new Error('the node has not shown the data')
      await store.update(
        (tx) => tx.localVolumes.get(id) && tx.update('localVolumes', id, { isUnconfirmed: undefined }),
      )
    }

    copies.addAll(unconfirmed)
    return {
      name: 'data confirmation',
      onChange({ table, id, before, after }) {
        if (table === 'localVolumes' && after?.isUnconfirmed === true) copies.add(id)
        if (table === 'nodes' && before?.status.state !== 'ready' && after?.status.state === 'ready')
          copies.addAll(unconfirmed.filter(({ nodeId }) => nodeId === id))
      },
      tick() {
        for (const id of copies.take()) copies.run(id, () => confirm(id))
      },
    }
  }
}
