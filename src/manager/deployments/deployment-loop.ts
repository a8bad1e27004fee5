import { isDeepStrictEqual } from 'node:util'
import type { DeploymentCause } from '../../model/deployment.js'
import { stackLabel, stackOf } from '../../model/stack.js'
import type { Change, Tx, View } from '../../store/store.js'
import type { ControlPart } from '../control/context.js'
import { prune, pruneForRoom } from '../control/stacks/prune.js'
import type { LoopFactory } from '../loop/loop.js'
import { withLastLines, type ReadLogs } from '../orchestrator/first-failure-loop.js'
import { deployedServices, openDeployment, storeVerdict, type Attempted } from '../policy/deployments.js'
import { settleDisplaced } from './bring-back.js'
import type { DeploymentCheck, CheckFailure } from './check.js'
import { type ReleaseVerdict } from './service-verdict.js'
import { planStopAgain, stopAgain } from './stop-again.js'
import { halt } from './halt.js'
import { ReleaseChecks, undoRegression } from './release-checks.js'
import { judgeDeployment, judgeRepair } from './verdict.js'

/** How often a deployment is judged without a commit. A failed one needs that less often, and may stay for days. */
const checkEveryMs = { running: 500, ended: 5000 }

/** A deployment that is neither done nor repaired. */
interface OpenAttempt {
  readonly id: string
  /** Cluster time. */
  readonly startedAtMs: number
  readonly checks: ReleaseChecks
}

/** Decides the state of each stack's last deployment, and notices when a stack is repaired. Its keys are their IDs. */
export function deploymentLoop(
  readLogs: ReadLogs,
  checks: readonly DeploymentCheck[] = [],
  parts: readonly ControlPart[] = [],
): LoopFactory {
  return ({ env, store, newQueue }) => {
    const { view, clock } = store
    const queue = newQueue()
    /** By stack. */
    const open = new Map<string, OpenAttempt>()

    function track(stack: string): void {
      const [known, now] = [open.get(stack), openDeployment(view, stack)]
      if (known?.id === now?.id && known?.startedAtMs === now?.attempt.startedAtMs) return
      if (known !== undefined) queue.forget(known.id)
      if (now === undefined) return void open.delete(stack)
      open.set(stack, {
        id: now.id,
        startedAtMs: now.attempt.startedAtMs,
        checks: new ReleaseChecks(now, checks),
      })
      queue.add(now.id)
    }

    async function advance(id: string, signal: AbortSignal): Promise<void> {
      const deployment = openDeployment(view, view.deployments.get(id)?.stack)
      const tracked = deployment && open.get(deployment.stack)
      if (deployment === undefined || tracked === undefined) return
      /** Runs `change` in a transaction, with the verdict computed again. Does nothing if the attempt has changed. */
      const write = (change: (tx: Tx, verdict: ReleaseVerdict) => void) =>
        store.update((tx) => {
          if (isDeepStrictEqual(openDeployment(tx, deployment.stack)?.attempt, deployment.attempt))
            change(tx, judge(tx, deployment, tx.clusterMs))
        })
      if (deployment.attempt.isHalted && deployment.attempt.displaced !== undefined)
        return settleDisplaced(env, parts, deployment, write)
      if (planStopAgain(view, deployment.stack).length > 0)
        return write((tx) => stopAgain(tx, deployment.stack))
      const isRunning = deployment.attempt.state === 'running'
      const verdict = judge(view, deployment, clock.nowMs())
      if (isRunning && 'cause' in verdict) {
        const cause = await withLastLines(env, readLogs, verdict.cause)
        signal.throwIfAborted()
        return write((tx, now) => now.state === verdict.state && end(tx, deployment, verdict.state, cause))
      }
      const isDone = verdict.state === 'done'
      // One broken image may crash a worker, and make a site answer with errors. So a failure does not end the checks.
      const untried = isDone || isRunning ? [] : tracked.checks.listUntried(view, clock.nowMs())
      const services = isDone ? deployedServices(view, deployment) : untried
      const pauseMs = checkEveryMs[isRunning || untried.length > 0 ? 'running' : 'ended']
      if (!('cause' in verdict) || untried.length > 0) queue.addAfter(id, pauseMs)
      if (isRunning && !isDone && deployment.attempt.pruned.length > 0)
        return write((tx, now) => now.state === 'running' && pruneForRoom(tx, deployment))
      if (!isDone && untried.length === 0) return
      if (tracked.checks.wasAskedWithin(pauseMs, clock.nowMs())) return

      const objections = await tracked.checks.ask(deployment, services, clock.nowMs(), signal)
      await write((tx, now) => {
        if (isDone && now.state !== 'done') return
        const undone = objections.filter((one) => one.isNew && undoRegression(tx, deployment, one))
        // After a rollback, the verdict follows once the previous release runs again.
        if (isDone && undone.length === 0)
          storeResult(tx, deployment, objections.find((one) => one.isFinal) ?? objections[0])
      })
    }

    new Set(view.deployments.unsorted().map(({ stack }) => stack)).forEach(track)
    return {
      name: 'deployments',
      onChange(change) {
        if (change.table === 'deployments') track((change.after ?? change.before)?.stack ?? '')
        const concerned = change.table === 'nodes' ? open.values() : [open.get(stackIn(change) ?? '')]
        for (const one of concerned) if (one !== undefined) queue.add(one.id)
      },
      tick: () => queue.runEach(advance),
    }
  }
}

function stackIn({ table, before, after }: Change): string | undefined {
  if (table === 'tasks') return (after ?? before)?.serviceAnnotations.labels[stackLabel]
  if (table === 'deployments') return after?.stack
  return table === 'services' ? stackOf(before ?? after ?? { spec: {} }) : undefined
}

function judge(view: View, deployment: Attempted, nowMs: number): ReleaseVerdict {
  return (deployment.attempt.state === 'running' ? judgeDeployment : judgeRepair)(view, deployment, nowMs)
}

/** Stores the result of the features' checks for a deployment whose services are stable. */
function storeResult(tx: Tx, deployment: Attempted, objection: CheckFailure | undefined): void {
  const { id, attempt } = deployment
  if (attempt.state !== 'running') {
    if (objection === undefined) tx.update('deployments', id, { attempt: { ...attempt, isRepaired: true } })
  } else if (objection === undefined) {
    storeVerdict(tx, deployment, { state: 'done', pruned: prune(tx, deployment) })
  } else if (objection.isFinal) {
    end(tx, deployment, 'failed', objection.cause)
  } else if (!isDeepStrictEqual(attempt.cause, objection.cause)) {
    tx.update('deployments', id, { attempt: { ...attempt, cause: objection.cause } })
  }
}

function end(tx: Tx, deployment: Attempted, state: 'failed' | 'superseded', cause: DeploymentCause): void {
  const isHalted = state === 'failed' && halt(tx, deployment, cause.serviceName)
  storeVerdict(tx, deployment, { state, cause, ...(isHalted && { isHalted }) })
  stopAgain(tx, deployment.stack)
}
