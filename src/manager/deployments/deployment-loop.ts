// A deployment is one `skep deploy` of a stack. This control loop watches it and stores its verdict: done, failed or
// superseded. A deployment is done when its tasks are healthy (`verdict.ts`) and the additional checks pass
// (`check.ts`). After a failure, the loop keeps watching the stack until it works again.
import { isDeepStrictEqual } from 'node:util'
import type { DeploymentCause } from '../../model/stacks/deployment.js'
import { stackLabel, getStackName } from '../../model/stacks/stack.js'
import type { Change, Tx, View } from '../../store/store.js'
import type { ControlPart } from '../control/context.js'
import { prune, pruneToFreeResources } from '../control/stacks/prune.js'
import type { LoopFactory } from '../loop/loop.js'
import { withLastLines, type ReadLogs } from '../orchestrator/first-failure-loop.js'
import {
  listDeployedServices,
  findOpenDeployment,
  storeVerdict,
  type Attempted,
} from '../policy/deployments.js'
import { settleDisplaced } from './bring-back.js'
import type { DeploymentCheck, CheckFailure } from './check.js'
import type { ReleaseVerdict } from './service-verdict.js'
import { planStopAgain, stopAgain } from './stop-again.js'
import { halt } from './halt.js'
import { ReleaseChecks, undoRegressions } from './release-checks.js'
import { judgeDeployment, judgeRepair } from './verdict.js'
import { listWatchedServices, markStable, runsStably } from './stable.js'

/**
 * How often the loop judges a deployment while nothing changes. A failed one may stay for days, so it is polled slowly.
 */
const checkEveryMs = { running: 500, ended: 5000 }

/** A deployment that is neither done nor repaired. */
interface OpenAttempt {
  readonly id: string
  /** Cluster time. */
  readonly startedAtMs: number
  readonly checks: ReleaseChecks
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
        checks: new ReleaseChecks(latest, checks),
      })
      queue.add(latest.id)
    }

    async function advance(id: string, signal: AbortSignal): Promise<void> {
      const deployment = findOpenDeployment(view, view.deployments.get(id)?.stack)
      if (deployment === undefined) return
      const { stack, attempt } = deployment
      const tracked = open.get(stack)
      if (tracked === undefined) return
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
      const stable = watched.filter((service) => runsStably(view, service, clock.nowMs()))
      if (stable.length > 0) return write((tx) => markStable(tx, deployment, stable))
      if (watched.length > 0) queue.addAfter(id, getCheckIntervalMs(deployment))

      const verdict = judge(view, deployment, clock.nowMs())
      if (verdict.state === 'done') return checkHealthy(deployment, tracked.checks, write, signal)
      if (verdict.state === 'running') queue.addAfter(id, getCheckIntervalMs(deployment))
      if (attempt.state !== 'running') return checkUntried(deployment, tracked.checks, write, signal)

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

    /** Runs the checks on a deployment whose tasks are all healthy, and stores their result. */
    async function checkHealthy(
      deployment: Attempted,
      releases: ReleaseChecks,
      write: Write,
      signal: AbortSignal,
    ): Promise<void> {
      const pauseMs = getCheckIntervalMs(deployment)
      queue.addAfter(deployment.id, pauseMs)
      if (releases.wasAskedWithin(pauseMs, clock.nowMs())) return
      const failures = await releases.ask(
        deployment,
        listDeployedServices(view, deployment),
        clock.nowMs(),
        signal,
      )
      await write((tx, { state }) => {
        if (state !== 'done') return
        const hasRolledBack = undoRegressions(tx, deployment, failures)
        // The verdict then waits until the previous release runs again.
        if (hasRolledBack) return
        const worst = failures.find((failure) => failure.isFinal) ?? failures[0]
        storeResult(tx, deployment, worst)
      })
    }

    /**
     * Runs the checks on the services of a failed deployment that have no result yet. The image that crashed a worker
     * may also have broken a site, which must then roll back too.
     */
    async function checkUntried(
      deployment: Attempted,
      releases: ReleaseChecks,
      write: Write,
      signal: AbortSignal,
    ): Promise<void> {
      const untried = releases.listUntried(view, clock.nowMs())
      if (untried.length === 0) return
      queue.addAfter(deployment.id, checkEveryMs.running)
      if (releases.wasAskedWithin(checkEveryMs.running, clock.nowMs())) return
      const failures = await releases.ask(deployment, untried, clock.nowMs(), signal)
      await write((tx) => undoRegressions(tx, deployment, failures))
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
        if (affected !== undefined) queue.add(affected.id)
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

function getCheckIntervalMs({ attempt }: Attempted): number {
  return attempt.state === 'running' ? checkEveryMs.running : checkEveryMs.ended
}

function judge(view: View, deployment: Attempted, nowMs: number): ReleaseVerdict {
  if (deployment.attempt.state === 'running') return judgeDeployment(view, deployment, nowMs)
  return judgeRepair(view, deployment, nowMs)
}

/** Stores the result of the additional checks for a deployment whose tasks are healthy. */
function storeResult(tx: Tx, deployment: Attempted, failure: CheckFailure | undefined): void {
  const { id, attempt } = deployment
  if (attempt.state !== 'running') {
    if (failure === undefined) tx.update('deployments', id, { attempt: { ...attempt, isRepaired: true } })
  } else if (failure === undefined) {
    storeVerdict(tx, deployment, { state: 'done', pruned: prune(tx, deployment) })
  } else if (failure.isFinal) {
    end(tx, deployment, 'failed', failure.cause)
  } else if (!isDeepStrictEqual(attempt.cause, failure.cause)) {
    tx.update('deployments', id, { attempt: { ...attempt, cause: failure.cause } })
  }
}

function end(tx: Tx, deployment: Attempted, state: 'failed' | 'superseded', cause: DeploymentCause): void {
  const isHalted = state === 'failed' && halt(tx, deployment, cause.serviceName)
  storeVerdict(tx, deployment, { state, cause, ...(isHalted && { isHalted }) })
  stopAgain(tx, deployment.stack)
}
