import type { Web } from '../../../env/web.js'
import { wholeCluster, type LoopFactory } from '../../../manager/loop/loop.js'
import { findProblems } from '../../../manager/problems/index.js'
import { buildLeaderFacts, type ProblemSource } from '../../../manager/problems/problem.js'
import { getCluster } from '../../../model/cluster/cluster-of.js'
import { errorText } from '../../../model/errors.js'
import { checkEveryMs, sendRequest } from './post.js'
import { heartbeatProblemId } from './problems.js'

const beatEveryMs = 60_000
/** The heartbeat becomes a problem when this many calls in a row have failed. */
const maxFailures = 3
const beat = 'beat'

/**
 * A dead man's switch: requests the URL of `skep.notify.heartbeat` regularly while the swarm has no problem. The
 * monitoring service behind that URL raises an alarm when the requests stop.
 */
export function createHeartbeatLoop(manager: ProblemSource, web: Web): LoopFactory {
  return ({ env, store, newQueue }) => {
    const queue = newQueue()
    /** Monotonic time. */
    let dueAtMs = -Infinity
    let failures = 0

    async function call(url: string, signal: AbortSignal): Promise<void> {
      const startMs = env.monotonicMs()
      const error = await sendRequest(env, web, { method: 'GET', url, headers: {} }).then(
        () => undefined,
        errorText,
      )
      if (signal.aborted) return
      failures = error === undefined ? 0 : failures + 1
      if (error !== undefined && failures < maxFailures) return
      dueAtMs = startMs + beatEveryMs
      await store.update((tx) => {
        const cluster = getCluster(tx)
        if (cluster?.heartbeat?.url === url && cluster.heartbeat.error !== error)
          tx.update('clusters', cluster.id, { heartbeat: { url, ...(error !== undefined && { error }) } })
      })
    }

    queue.add(wholeCluster)
    return {
      name: 'heartbeat',
      onChange({ table, before, after }) {
        if (table !== 'clusters' || before?.heartbeat?.url === after?.heartbeat?.url) return
        dueAtMs = -Infinity
        failures = 0
        queue.forget(beat)
        queue.add(wholeCluster)
      },
      tick() {
        queue.take()
        const { heartbeat, awaitsTakeOver } = getCluster(store.view) ?? {}
        if (heartbeat === undefined) return
        queue.addAfter(wholeCluster, checkEveryMs)
        // A swarm restored for a recovery drill must not send the original's heartbeat, which would hide its failure.
        if (awaitsTakeOver || env.monotonicMs() < dueAtMs || queue.isRunning(beat)) return
        const { open } = findProblems(
          buildLeaderFacts(manager, store.view, { nowMs: store.clock.nowMs(), unixMs: env.nowMs() }),
        )
        if (open.every(({ id }) => id === heartbeatProblemId))
          queue.run(beat, (signal) => call(heartbeat.url, signal))
      },
    }
  }
}
