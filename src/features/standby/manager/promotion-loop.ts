// Completes a promotion that the removal of the label has interrupted. A plain server on a standby's files is read-only.
import type { LoopFactory } from '../../../manager/loop/loop.js'
import type { ManagerContext } from '../../../manager/part.js'
import {
  problemId,
  type Findings,
  type Problem,
  type ProblemFacts,
} from '../../../manager/problems/problem.js'
import { SwarmError } from '../../../model/errors.js'
import type { StandbyPair, Task } from '../../../model/objects.js'
import { hasStandby } from '../../../model/services/standby.js'
import { runsAsDesired } from '../../../model/tasks/task-predicates.js'
import { argv } from '../../../model/text/shell.js'
import type { View } from '../../../store/store.js'
import { promotionCalls } from '../promotion-call.js'
import { findPairService, findPairTask } from './lookup.js'

const retryMs = 500

/** Returns the task that runs without a supervisor, on files whose promotion may not have ended. */
function findUnpromotedTask(view: View, pair: StandbyPair | undefined): Task | undefined {
  if (!pair?.isPromoting || hasStandby(findPairService(view, pair.id)?.spec.Labels)) return undefined
  const task = findPairTask(view, pair.id, pair.primarySlot)
  return task && runsAsDesired(task) && !hasStandby(task.serviceAnnotations.labels) ? task : undefined
}

export function createPromotionLoop(manager: Pick<ManagerContext, 'getCallee'>): LoopFactory {
  return ({ env, store, newQueue }) => {
    const { view } = store
    /** By service name. */
    const pairs = newQueue()

    async function isPromoted({ id: taskId, nodeId = '' }: Task, signal: AbortSignal): Promise<boolean> {
      try {
        return (await manager.getCallee(nodeId).call(promotionCalls.promote, { taskId }, { signal }))
          .isPromoted
      } catch (error) {
        if (!(error instanceof SwarmError)) throw error
        // The status reports the promotion until it has ended.
        env.log.debug({ task: taskId, err: error }, 'could not promote a database; retrying')
        return false
      }
    }

    async function promote(name: string, signal: AbortSignal): Promise<void> {
      const task = findUnpromotedTask(view, view.standbyPairs.get(name))
      if (task === undefined) return
      if (!(await isPromoted(task, signal))) return pairs.addAfter(name, retryMs)
      await store.update((tx) => {
        if (findUnpromotedTask(tx, tx.standbyPairs.get(name))?.id === task.id)
          tx.update('standbyPairs', name, { isPromoting: undefined })
      })
    }

    pairs.addAll(view.standbyPairs.unsorted())
    return {
      name: 'promotion',
      onChange({ table, id, after }) {
        if (table !== 'tasks' && table !== 'standbyPairs') return
        const name = table === 'tasks' ? after?.serviceAnnotations.name : id
        if (name !== undefined && view.standbyPairs.get(name)?.isPromoting) pairs.add(name)
      },
      tick: () => pairs.runEach(promote),
    }
  }
}

/** See `ProblemPart.findInSwarm`. */
export function findUnfinishedPromotions({ view }: ProblemFacts): Findings {
  const unfinished = view.standbyPairs.list().filter((pair) => findUnpromotedTask(view, pair))
  return { problems: unfinished.map(describeUnfinished) }
}

function describeUnfinished({ id: name, generation }: StandbyPair): Problem {
  return {
    id: problemId('unpromoted', name, generation),
    kind: 'unprotected',
    text: `${name} may be read-only, because the promotion of its former standby has not ended`,
    remedies: [
      {
        text: 'Skep keeps trying. If that lasts, read its log.',
        command: argv('skep logs', name),
        kind: 'logs',
      },
    ],
    services: [name],
  }
}
