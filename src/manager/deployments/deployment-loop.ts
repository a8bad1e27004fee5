// A deployment is one `skep deploy` of a stack. This control loop watches it and stores its verdict: done, failed or
// superseded. A deployment is done when its tasks are healthy (`verdict.ts`) and the additional checks pass
// (`check.ts`). After a failure, the loop keeps watching the stack until it works again.
import { isDeepStrictEqual } from 'node:util'
import type { Attempt, DeploymentCause } from '../../model/stacks/deployment.js'
import { stackLabel, getStackName } from '../../model/stacks/stack.js'
import type { Change, Tx, View } from '../../store/store.js'
import type { ControlPart } from '../control/context.js'
import { prune, pruneToFreeResources } from '../control/stacks/prune.js'
import type { LoopFactory } from '../loop/loop.js'
import { withLastLines, type ReadLogs } from '../orchestrator/first-failure-loop.js'
import { findOpenDeployment, storeVerdict, type Attempted } from '../policy/deployments.js'
import { settleDisplaced } from './bring-back.js'
import type { DeploymentCheck } from './check.js'
import type { ReleaseVerdict } from './service-verdict.js'
import { planStopAgain, stopAgain } from './stop-again.js'
import { halt } from './halt.js'
import { listRegressions, reviewDeployment, undoRegressions, type Review } from './release-checks.js'
import { judgeDeployment, judgeRepair } from './verdict.js'
import { listWatchedServices, planProofs } from './stable.js'

/**
 * How often the loop judges a deployment while nothing changes. A failed one may stay for days, so it is polled slowly.
 */
const checkEveryMs = { running: 500, ended: 5000 }

/** Judging reads all tasks of a stack. For each thousand of them, the loop rests this long between two verdicts. */
const restMsPerThousandTasks = 200

/** A deployment that is neither done nor repaired. */
interface OpenAttempt {
  readonly id: string
  /** Cluster time. */
  readonly startedAtMs: number
  /** The result of `computeRestMs` at the last verdict. Zero for all but huge stacks. */
  restMs?: number
}

/** Runs `change` in a transaction, with the verdict computed again. Does nothing if the attempt has changed. */
type Write = (change: (tx: Tx, verdict: ReleaseVerdict) => void) => Promise<void>

/**
 * Decides whether the last deployment of each stack has worked, and notices when a failed stack is repaired. The work
 * queue holds deployment IDs.
 */
export function createDeploymentLoop(
  readLogs: ReadLogs,
  checks: readonly DeploymentCheck[] = [],
  parts: readonly ControlPart[] = [],
): LoopFactory {
  return ({ env, store, newQueue }) => {
    const { view, clock } = store
    const queue = newQueue()
    /** The deployments that are being watched, by stack name. */
    const open = new Map<string, OpenAttempt>()

    function track(stack: string): void {
      const tracked = open.get(stack)
      const latest = findOpenDeployment(view, stack)
      const isSameAttempt = tracked?.id === latest?.id && tracked?.startedAtMs === latest?.attempt.startedAtMs
      if (isSameAttempt) return
      if (tracked !== undefined) queue.forget(tracked.id)
      if (latest === undefined) {
        open.delete(stack)
        return
      }
      open.set(stack, {
        id: latest.id,
        startedAtMs: latest.attempt.startedAtMs,
      })
      queue.add(latest.id)
    }

    async function advance(id: string, signal: AbortSignal): Promise<void> {
      const deployment = findOpenDeployment(view, view.deployments.get(id)?.stack)
      if (deployment === undefined) return
      const { stack, attempt } = deployment
      const tracked = open.get(stack)
      if (tracked !== undefined) tracked.restMs = computeRestMs(view, stack)
      const write: Write = (change) =>
        store.update((tx) => {
          const isSameAttempt = isDeepStrictEqual(findOpenDeployment(tx, stack)?.attempt, attempt)
          if (isSameAttempt) change(tx, judge(tx, deployment, tx.clusterMs))
        })

      // First clean up after a failure: recreate the services that the deployment has removed, and stop those that it
      // has started.
      if (attempt.isHalted && attempt.displaced !== undefined)
        return settleDisplaced(env, parts, deployment, write)
      if (planStopAgain(view, stack).length > 0) return write((tx) => stopAgain(tx, stack))

      const watched = listWatchedServices(view, deployment)
      const verdict = judge(view, deployment, clock.nowMs())
      // Most deployments end as soon as their services are healthy, and need no proofs.
      const mayEndNow = verdict.state === 'done' && attempt.state === 'running' && attempt.cause === undefined
      const services = mayEndNow ? undefined : planProofs(view, deployment, clock.nowMs())
      if (services !== undefined)
        return write((tx) => void tx.update('deployments', id, { attempt: { ...attempt, services } }))
      if (!('cause' in verdict) || watched.length > 0)
        queue.addAfter(id, getCheckIntervalMs(view, deployment))

      const reviewIn = (state: View, latest: ReleaseVerdict) =>
        reviewDeployment(state, deployment, latest, checks, clock.nowMs())
      const review = reviewIn(view, verdict)
      if (watched.length > 0 && review.failures.length > 0) queue.addAfter(id, checkEveryMs.running)
      if (planChecks(view, deployment, verdict, review) !== undefined)
        return write((tx, latest) => planChecks(tx, deployment, latest, reviewIn(tx, latest))?.(tx))
      if (verdict.state === 'done' || attempt.state !== 'running') return

      // The deployment has just failed, or was superseded.
      if ('cause' in verdict) {
        const cause = await withLastLines(env, readLogs, verdict.cause)
        signal.throwIfAborted()
        return write((tx, latest) => {
          if (latest.state === verdict.state) end(tx, deployment, verdict.state, cause)
        })
      }

      // The deployment is still running. Its new tasks may need resources that an obsolete service reserves.
      if (attempt.pruned.length === 0) return
      await write((tx, latest) => {
        if (latest.state === 'running') pruneToFreeResources(tx, deployment)
      })
    }

    const stacks = new Set(view.deployments.unsorted().map(({ stack }) => stack))
    for (const stack of stacks) track(stack)
    return {
      name: 'deployments',
      onChange(change) {
        if (change.table === 'deployments') track((change.after ?? change.before)?.stack ?? '')
        if (change.table === 'nodes') {
          for (const { id } of open.values()) queue.add(id)
          return
        }
        const affected = open.get(getChangedStack(change) ?? '')
        if (affected === undefined) return
        if (change.table === 'tasks' && affected.restMs) queue.addAfter(affected.id, affected.restMs)
        else queue.add(affected.id)
      },
      tick: () => queue.runEach(advance),
    }
  }
}

function getChangedStack({ table, before, after }: Change): string | undefined {
  if (table === 'tasks') return (after ?? before)?.serviceAnnotations.labels[stackLabel]
  if (table === 'deployments') return after?.stack
  return table === 'services' ? getStackName(before ?? after ?? { spec: {} }) : undefined
}

function computeRestMs(view: View, stack: string): number {
  const services = view.services.by('stack', stack)
  const tasks = services.reduce((sum, { id }) => sum + view.tasks.countBy('service', id), 0)
  return Math.floor(tasks / 1000) * restMsPerThousandTasks
}

function getCheckIntervalMs(view: View, { attempt, stack }: Attempted): number {
  const usualMs = attempt.state === 'running' ? checkEveryMs.running : checkEveryMs.ended
  return Math.max(usualMs, computeRestMs(view, stack))
}

function judge(view: View, deployment: Attempted, nowMs: number): ReleaseVerdict {
  if (deployment.attempt.state === 'running') return judgeDeployment(view, deployment, nowMs)
  return judgeRepair(view, deployment, nowMs)
}

/** Returns the write that follows from the additional checks, if any. */
function planChecks(
  view: View,
  deployment: Attempted,
  verdict: ReleaseVerdict,
  review: Review,
): ((tx: Tx) => void) | undefined {
  const { id, attempt } = deployment
  const { failures, isPending, entries } = review
  const amend = (changes: Partial<Attempt>) => (tx: Tx) =>
    void tx.update('deployments', id, { attempt: { ...attempt, ...changes } })

  // The verdict then waits until the previous release runs again.
  const regressions = listRegressions(view, deployment, review)
  if (regressions.length > 0) return (tx) => undoRegressions(tx, regressions)

  const isJudged = verdict.state === 'done' && !isPending
  if (isJudged && failures.length === 0) {
    if (attempt.state !== 'running') return amend({ isRepaired: true })
    return (tx) => storeVerdict(tx, deployment, { state: 'done', pruned: prune(tx, deployment) })
  }
  const worst = failures.find(({ isFinal }) => isFinal) ?? failures[0]
  if (isJudged && worst !== undefined && attempt.state === 'running') {
    if (worst.isFinal) return (tx) => end(tx, deployment, 'failed', worst.cause)
    if (!isDeepStrictEqual(attempt.cause, worst.cause)) return amend({ cause: worst.cause })
  }
  return isDeepStrictEqual(entries, attempt.services) ? undefined : amend({ services: entries })
}

function end(tx: Tx, deployment: Attempted, state: 'failed' | 'superseded', cause: DeploymentCause): void {
  const isHalted = state === 'failed' && halt(tx, deployment, cause)
  storeVerdict(tx, deployment, { state, cause, ...(isHalted && { isHalted }) })
  stopAgain(tx, deployment.stack)
}
