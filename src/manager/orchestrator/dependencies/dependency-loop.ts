import type { Tx, View } from '../../../store/store.js'
import { wholeCluster, type LoopFactory } from '../../loop/loop.js'
import { stillWaitsFor } from './unmet.js'

/**
 * Unblocks a service once its `depends_on` conditions are met. This loop only keeps `Service.waitsFor` up to date; the
 * scheduler and rolling updates check that field to decide whether to wait.
 */
export const dependencyLoop: LoopFactory = ({ store, newQueue }) => {
  const { view, clock } = store
  const queue = newQueue()
  const waiting = new Set(
    view.services.list().flatMap(({ id, waitsFor }) => (waitsFor === undefined ? [] : id)),
  )
  const isOutdated = (id: string) => waitsFor(view, id, clock.nowMs()) !== view.services.get(id)?.waitsFor
  return {
    name: 'dependencies',
    onChange({ table, id, after }) {
      if (table === 'services' && after?.waitsFor === undefined) waiting.delete(id)
      else if (table === 'services') waiting.add(id)
      if (waiting.size > 0) queue.add(wholeCluster)
    },
    tick(work) {
      queue.take()
      const outdated = [...waiting].filter((id) => queue.errors.guard(id, () => isOutdated(id)))
      return work.updateEach(queue, refresh, new Set(outdated))
    },
  }
}

function refresh(tx: Tx, id: string): number {
  if (tx.services.get(id)?.waitsFor !== undefined)
    tx.update('services', id, { waitsFor: waitsFor(tx, id, tx.clusterMs) })
  return 0
}

function waitsFor(view: View, serviceId: string, nowMs: number): string | undefined {
  const service = view.services.get(serviceId)
  return service && stillWaitsFor(view, service, nowMs)
}
