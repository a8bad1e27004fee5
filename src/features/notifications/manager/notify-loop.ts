import type { Web } from '../../../env/web.js'
import { wholeCluster, type LoopFactory } from '../../../manager/loop/loop.js'
import { isProgress } from '../../../manager/problems/deployments.js'
import { findProblems } from '../../../manager/problems/index.js'
import {
  buildLeaderFacts,
  problemId,
  type Problem,
  type ProblemSource,
} from '../../../manager/problems/problem.js'
import { getCluster } from '../../../model/cluster/cluster-of.js'
import { errorText, SwarmError } from '../../../model/errors.js'
import type { Cluster, NotifyState } from '../../../model/objects.js'
import { cutText } from '../../../wire/index.js'
import { announceAfterMs, checkEveryMs, postBackoff, postNotification, remindAfterMs } from './post.js'
import { undeliveredId } from './problems.js'

/** These two limits keep the cluster object small, in which the announced problems are stored. */
const maxAnnounced = 1000
const maxTextLength = 200
const delivery = 'delivery'

interface Changes {
  readonly begun: readonly Problem[]
  readonly lasting: readonly Problem[]
  readonly ended: NotifyState['announced']
}

/** A problem is announced once per topic. The topic stays the same when a problem's ID changes with its details. */
const getTopic = ({ id, topic }: Problem) => topic ?? id

/**
 * Posts to the URL of `skep.notify` when a problem begins, persists or ends. The store records what was announced, so a
 * new leader does not repeat it. If a leader dies between a post and its record, the repeated message has the same
 * `id`.
 */
export function createNotifyLoop(manager: ProblemSource, web: Web): LoopFactory {
  return ({ env, store, newQueue }) => {
    const queue = newQueue(postBackoff)
    /** Since when each topic has differed from what was announced, in monotonic time. */
    let changedAtMs = new Map<string, number>()
    /** The changes in the last message that failed. They are still sent, even if their problems have ended since. */
    let unsent: Changes | undefined

    function lastingChanges({ announced, count }: NotifyState): Changes {
      const facts = buildLeaderFacts(manager, store.view, { nowMs: store.clock.nowMs(), unixMs: env.nowMs() })
      const { open, acknowledged } = findProblems(facts)
      const present = new Set([...open, ...acknowledged].map(getTopic))
      const known = new Set(announced.map(({ topic }) => topic))
      const begun = open.filter(
        (problem) =>
          !known.has(getTopic(problem)) && problem.id !== undeliveredId(count) && !isProgress(facts, problem),
      )
      const ended = announced.filter(({ topic }) => !present.has(topic))
      const nowMs = env.monotonicMs()
      const topics = [...begun.map(getTopic), ...ended.map(({ topic }) => topic)]
      changedAtMs = new Map(topics.map((topic) => [topic, changedAtMs.get(topic) ?? nowMs]))
      const hasLasted = (topic: string) => nowMs - (changedAtMs.get(topic) ?? nowMs) >= announceAfterMs
      const due = new Set(
        announced.flatMap(({ topic, atMs }) => (Math.abs(env.nowMs() - atMs) < remindAfterMs ? [] : topic)),
      )
      return {
        begun: begun
          .filter((problem) => hasLasted(getTopic(problem)))
          .slice(0, maxAnnounced - announced.length),
        lasting: open.filter((problem) => due.has(getTopic(problem))),
        ended: ended.filter(({ topic }) => hasLasted(topic)),
      }
    }

    /** Stores the next state, unless a user has changed the URL meanwhile. */
    const record = (notify: NotifyState) =>
      store.update((tx) => {
        const cluster = getCluster(tx)
        if (cluster?.notify?.url === notify.url) tx.update('clusters', cluster.id, { notify })
      })

    async function deliver(cluster: Cluster, state: NotifyState, changes: Changes): Promise<void> {
      const posted = [...changes.begun, ...changes.lasting]
      const topics = [...posted.map(getTopic), ...changes.ended.map(({ topic }) => topic)]
      const id = problemId(state.url, state.count, topics.join())
      try {
        await postNotification(env, web, cluster, { id, ...changes })
      } catch (cause) {
        const error = errorText(cause)
        env.log.warn({ err: error }, 'could not send a notification; retrying')
        if (error !== state.error) await record({ ...state, error })
        throw new SwarmError('Unavailable', error, { cause })
      }
      const announced = [
        ...state.announced.filter(({ topic }) => !topics.includes(topic)),
        ...posted.map((problem) => ({
          topic: getTopic(problem),
          text: cutText(problem.text, maxTextLength),
          atMs: env.nowMs(),
        })),
      ]
      await record({ url: state.url, count: state.count + 1, announced })
      for (const topic of topics) changedAtMs.delete(topic)
    }

    queue.add(wholeCluster)
    return {
      name: 'notifications',
      onChange({ table, before, after }) {
        if (table !== 'clusters' || before?.notify?.url === after?.notify?.url) return
        unsent = undefined
        queue.forget(delivery)
        queue.add(wholeCluster)
      },
      tick() {
        queue.take()
        const cluster = getCluster(store.view)
        if (cluster?.notify === undefined) return
        const state = cluster.notify
        queue.addAfter(wholeCluster, checkEveryMs)
        const current = lastingChanges(state)
        if (queue.isRunning(delivery) || queue.isWaiting(delivery)) return
        const changes = unsent ?? current
        if (changes.begun.length + changes.lasting.length + changes.ended.length > 0) {
          unsent = changes
          queue.run(delivery, async (signal) => {
            await deliver(cluster, state, changes)
            if (!signal.aborted) unsent = undefined
          })
        } else if (state.error !== undefined && changedAtMs.size === 0) {
          // An earlier leader failed to announce a problem that has ended since.
          const { error: _error, ...notify } = state
          queue.run(delivery, () => record(notify))
        }
      },
    }
  }
}
