import { isDeepStrictEqual } from 'node:util'
import type { DeploymentCause } from '../../model/stacks/deployment.js'
import { stackLabel, getStackName } from '../../model/stacks/stack.js'
import type { Change, Tx, View } from '../../store/store.js'
import type { ControlPart } from '../control/context.js'
import { prune, pruneToFreeResources } from '../control/stacks/prune.js'
import type { LoopFactory } from '../loop/loop.js'
import { withLastLines, type ReadLogs } from '../orchestrator/first-failure-loop.js'
import { deployedServices, openDeployment, storeVerdict, type Attempted } from '../policy/deployments.js'
import { settleDisplaced } from './bring-back.js'
import type { DeploymentCheck, CheckFailure } from './check.js'
import type { ReleaseVerdict } from './service-verdict.js'
import { planStopAgain, stopAgain } from './stop-again.js'
import { halt } from './halt.js'
import { ReleaseChecks, undoRegressions } from './release-checks.js'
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

/** Runs `change` in a transaction, with the verdict computed again. Does nothing if the attempt has changed. */
type Write = (change: (tx: Tx, verdict: ReleaseVerdict) => void) => Promise<void>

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
      const write: Write = (change) =>
        store.update((tx) => {
          if (isDeepStrictEqual(openDeployment(tx, deployment.stack)?.attempt, deployment.attempt))
            change(tx, judge(tx, deployment, tx.clusterMs))
        })
      if (deployment.attempt.isHalted && deployment.attempt.displaced !== undefined)
        return settleDisplaced(env, parts, deployment, write)
      if (planStopAgain(view, deployment.stack).length > 0)
        return write((tx) => stopAgain(tx, deployment.stack))
      const verdict = judge(view, deployment, clock.nowMs())
      const { state, pruned } = deployment.attempt
      if (verdict.state === 'done') return checkHealthy(deployment, tracked.checks, write, signal)
      if (verdict.state === 'running')
        queue.addAfter(id, checkEveryMs[state === 'running' ? 'running' : 'ended'])
      if (state !== 'running') return checkUntried(deployment, tracked.checks, write, signal)
      if ('cause' in verdict) {
        const cause = await withLastLines(env, readLogs, verdict.cause)
        signal.throwIfAborted()
        return write((tx, now) => now.state === verdict.state && end(tx, deployment, verdict.state, cause))
      }
      if (pruned.length > 0)
        await write((tx, now) => now.state === 'running' && pruneToFreeResources(tx, deployment))
    }

    /** Runs the checks on a deployment whose tasks are all healthy, and stores their result. */
    async function checkHealthy(
      deployment: Attempted,
      releases: ReleaseChecks,
      write: Write,
      signal: AbortSignal,
    ): Promise<void> {
      const pauseMs = checkEveryMs[deployment.attempt.state === 'running' ? 'running' : 'ended']
      queue.addAfter(deployment.id, pauseMs)
      if (releases.wasAskedWithin(pauseMs, clock.nowMs())) return
      const failures = await releases.ask(
        deployment,
        deployedServices(view, deployment),
        clock.nowMs(),
        signal,
      )
      await write((tx, { state }) => {
        // After a rollback, the verdict follows once the previous release runs again.
        if (state !== 'done' || undoRegressions(tx, deployment, failures)) return
        storeResult(tx, deployment, failures.find((failure) => failure.isFinal) ?? failures[0])
      })
    }

    /** Checks the other releases of a failed deployment. One broken image may crash a worker, and break a site too. */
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

    new Set(view.deployments.unsorted().map(({ stack }) => stack)).forEach(track)
    return {
      name: 'deployments',
      onChange(change) {
        if (change.table === 'deployments') track((change.after ?? change.before)?.stack ?? '')
        const concerned = change.table === 'nodes' ? open.values() : [open.get(getChangedStack(change) ?? '')]
        for (const deployment of concerned) if (deployment !== undefined) queue.add(deployment.id)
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

function judge(view: View, deployment: Attempted, nowMs: number): ReleaseVerdict {
  return (deployment.attempt.state === 'running' ? judgeDeployment : judgeRepair)(view, deployment, nowMs)
}

/** Stores the result of the features' checks for a deployment whose tasks are healthy. */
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
