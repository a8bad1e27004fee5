import { getCluster } from '../../model/cluster/cluster-of.js'
import { acknowledgedForMs, getTraits } from '../../model/problems/problem-kinds.js'
import { wholeCluster, type LoopFactory } from '../loop/loop.js'
import type { Tx } from '../../store/store.js'
import { failedInitId } from './data.js'
import { findProblems } from './index.js'
import { buildLeaderFacts, type ProblemSource } from './problem.js'

/** The loop also polls, because a problem can end without a change to the store, as when a manager responds again. */
const recheckMs = 1000

/**
 * A user can acknowledge a problem to silence it. This loop deletes the acknowledgement when it expires, or as soon as
 * the problem has ended, so that it cannot silence a recurrence.
 */
export function createAcknowledgementLoop(manager: ProblemSource): LoopFactory {
  return ({ store, newQueue }) => {
    const queue = newQueue()
    const hasAcknowledgements = () => getCluster(store.view)?.acknowledgements !== undefined
    return {
      name: 'acknowledgements',
      onChange() {
        if (hasAcknowledgements()) queue.add(wholeCluster)
      },
      async tick() {
        queue.forget(wholeCluster)
        if (!hasAcknowledgements()) return
        queue.addAfter(wholeCluster, recheckMs)
        await store.update((tx) => deleteObsolete(tx, manager))
      },
    }
  }
}

function deleteObsolete(tx: Tx, manager: ProblemSource): void {
  const cluster = getCluster(tx)
  if (cluster?.acknowledgements === undefined) return
  // `failedInit` marks a volume that a database's failed first start may have left half written. Only a person can tell
  // whether the data is complete, so acknowledging that problem removes the mark permanently.
  for (const copy of tx.localVolumes.unsorted())
    if (copy.failedInit && cluster.acknowledgements.some(({ id }) => id === failedInitId(copy)))
      tx.update('localVolumes', copy.id, { failedInit: undefined })
  const names = new Set(cluster.acknowledgements.flatMap(({ services }) => services))
  const { acknowledged } = findProblems(
    buildLeaderFacts(manager, tx, { nowMs: tx.clusterMs, unixMs: tx.nowMs }),
    {
      hasService: (name) => names.has(name),
      hasSwarm: true,
    },
  )
  const validIds = new Set<string>()
  for (const { id, kind, acknowledgedAtMs } of acknowledged) {
    // A clock that steps back must not prolong an acknowledgement.
    const ageMs = Math.abs(tx.nowMs - acknowledgedAtMs)
    const hasExpired = getTraits(kind).acknowledgement === 'expires' && ageMs >= acknowledgedForMs
    if (!hasExpired) validIds.add(id)
  }
  const kept = cluster.acknowledgements.filter(({ id }) => validIds.has(id))
  if (kept.length === cluster.acknowledgements.length) return
  tx.update('clusters', cluster.id, { acknowledgements: kept.length === 0 ? undefined : kept })
}
