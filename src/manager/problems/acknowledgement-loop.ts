import { getCluster } from '../../model/cluster/cluster-of.js'
import { acknowledgedForMs, getTraits } from '../../model/problems/problem-kinds.js'
import { wholeCluster, type LoopFactory } from '../loop/loop.js'
import type { Tx } from '../../store/store.js'
import { failedInitId } from './data.js'
import { findProblems } from './index.js'
import { buildLeaderFacts, type ProblemSource } from './problem.js'

/** A problem can end without a commit, for example when a manager responds again. */
const recheckMs = 1000

/** Deletes an acknowledgement when it expires, or as soon as its problem has ended, so that it hides no later one. */
export function createAcknowledgementLoop(manager: ProblemSource): LoopFactory {
  return ({ store, newQueue }) => {
    const queue = newQueue()
    const hasAny = () => getCluster(store.view)?.acknowledgements !== undefined
    return {
      name: 'acknowledgements',
      onChange() {
        if (hasAny()) queue.add(wholeCluster)
      },
      async tick() {
        queue.forget(wholeCluster)
        if (!hasAny()) return
        queue.addAfter(wholeCluster, recheckMs)
        await store.update((tx) => dropEnded(tx, manager))
      },
    }
  }
}

function dropEnded(tx: Tx, manager: ProblemSource): void {
  const cluster = getCluster(tx)
  if (cluster?.acknowledgements === undefined) return
  // An acknowledgement clears `failedInit` for good, because only a person can tell that the data is complete.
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
  const lasting = new Set<string>()
  for (const { id, kind, acknowledgedAtMs } of acknowledged) {
    // A clock that steps back must not prolong an acknowledgement.
    const ageMs = Math.abs(tx.nowMs - acknowledgedAtMs)
    const hasExpired = getTraits(kind).acknowledgement === 'expires' && ageMs >= acknowledgedForMs
    if (!hasExpired) lasting.add(id)
  }
  const kept = cluster.acknowledgements.filter(({ id }) => lasting.has(id))
  if (kept.length === cluster.acknowledgements.length) return
  tx.update('clusters', cluster.id, { acknowledgements: kept.length === 0 ? undefined : kept })
}
