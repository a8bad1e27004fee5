import { isDeepStrictEqual } from 'node:util'
import type { DeploymentCause } from '../../model/deployment.js'
import type { Service } from '../../model/objects.js'
import { stackLabel, stackOf } from '../../model/stack.js'
import { runsAsDesired } from '../../model/task-predicates.js'
import type { Change, Tx, View } from '../../store/store.js'
import type { ControlPart } from '../control/context.js'
import { prune, pruneForRoom } from '../control/stacks/prune.js'
import type { LoopFactory } from '../loop/loop.js'
import { relatedServices } from '../orchestrator/dependencies/related.js'
import { withLastLines, type ReadLogs } from '../orchestrator/first-failure-loop.js'
import { hasReached } from '../orchestrator/status/stability.js'
import {
  deployedServices,
  openDeployment,
  storeVerdict,
  type Attempted,
  hasChanged,
} from '../policy/deployments.js'
import { settleDisplaced } from './bring-back.js'
import type { DeploymentCheck, CheckFailure } from './check.js'
import { judgeService, hasUndoneItself, type ReleaseVerdict } from './service-verdict.js'
import { planStopAgain, stopAgain } from './stop-again.js'
import { halt, planUndo, undo } from './undo.js'
import { judgeDeployment, judgeRepair } from './verdict.js'

/** Intervals between the features' checks. A failed deployment is checked less often, because it may stay for days. */
const checkEveryMs = { running: 500, ended: 5000 }
/** How long a node gets to report the crashes from before its new session. */
const catchUpMs = 2000

/** A deployment that is neither done nor repaired. Its times are in cluster time. */
interface OpenAttempt {
  readonly id: string
  readonly startedAtMs: number
  /** When the checks were first asked, and when they may be asked next. */
  firstMs?: number
  nextMs?: number
  /** Only the leader that has seen the deployment run knows which releases are still untried. */
  readonly late: LateChecks | undefined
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
    const leadsSinceMs = clock.nowMs()

    const askChecks: DeploymentCheck = async (trial, signal) => {
      const objections = await Promise.all(checks.map((check) => check(trial, signal)))
      signal.throwIfAborted()
      return objections.find((one) => one?.isFinal) ?? objections.find((one) => one !== undefined)
    }

    function track(stack: string): void {
      const [known, now] = [open.get(stack), openDeployment(view, stack)]
      if (known?.id === now?.id && known?.startedAtMs === now?.attempt.startedAtMs) return
      if (known !== undefined) queue.forget(known.id)
      if (now === undefined) return void open.delete(stack)
      const late = now.attempt.state === 'running' ? new LateChecks(now, askChecks) : undefined
      open.set(stack, { id: now.id, startedAtMs: now.attempt.startedAtMs, late })
      queue.add(now.id)
    }

    async function advance(id: string, signal: AbortSignal): Promise<void> {
      const deployment = openDeployment(view, view.deployments.get(id)?.stack)
      const times = deployment && open.get(deployment.stack)
      if (deployment === undefined || times === undefined) return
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
      if (!isRunning && planUndo(view, deployment).length > 0) return write((tx) => undo(tx, deployment))
      if (times.late !== undefined && hasFailedBeforeChecks(view, deployment)) {
        const { causes, isPending } = await times.late.run(view, clock.nowMs(), signal)
        if (isPending) queue.addAfter(id, checkEveryMs.running)
        for (const one of causes) await write((tx) => undo(tx, deployment, one))
      }
      const verdict = judge(view, deployment, clock.nowMs())
      if (verdict.state === 'running') queue.addAfter(id, verdict.recheckMs)
      if (verdict.state !== 'done') {
        if (!isRunning || (verdict.state === 'running' && deployment.attempt.pruned.length === 0)) return
        if (verdict.state === 'running')
          return write((tx, now) => now.state === 'running' && pruneForRoom(tx, deployment))
        // The verdict follows once the previous release runs again.
        if (verdict.state === 'failed' && planUndo(view, deployment, verdict.cause).length > 0)
          return write((tx, now) => now.state === 'failed' && undo(tx, deployment, now.cause))
        const cause = await withLastLines(env, readLogs, verdict.cause)
        signal.throwIfAborted()
        return write((tx, now) => now.state === verdict.state && end(tx, deployment, verdict.state, cause))
      }
      const waitMs = Math.max(times.nextMs ?? 0, caughtUpAtMs(view, deployment, leadsSinceMs)) - clock.nowMs()
      if (waitMs > 0) return queue.addAfter(id, waitMs)
      times.firstMs ??= clock.nowMs()
      const services = deployedServices(view, deployment)
      const trial = { deployment, services, checkedForMs: clock.nowMs() - times.firstMs }
      const objection = await askChecks(trial, signal)
      times.nextMs = clock.nowMs() + checkEveryMs[isRunning ? 'running' : 'ended']
      queue.add(id)
      await write((tx, { state }) => {
        if (state === 'done') conclude(tx, deployment, objection)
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

/** Returns when the store can be trusted again, if the leader or a task's node has come back during a deployment. */
function caughtUpAtMs(view: View, deployment: Attempted, leadsSinceMs: number): number {
  const backAtMs = deployedServices(view, deployment)
    .flatMap(({ id }) => view.tasks.by('service', id).filter(runsAsDesired))
    .reduce(
      (lastMs, { nodeId }) => Math.max(lastMs, view.nodes.get(nodeId)?.status.sinceMs ?? 0),
      leadsSinceMs,
    )
  return backAtMs > deployment.attempt.startedAtMs ? backAtMs + catchUpMs : 0
}

/** Whether a deployment has failed without a result of the checks for all its sites. A return interrupts them. */
function hasFailedBeforeChecks(view: View, deployment: Attempted): boolean {
  const { state, cause } = deployment.attempt
  const hasReturn = () => deployedServices(view, deployment).some((one) => hasUndoneItself(view, one))
  return state === 'failed' && (cause?.kind !== 'site' || hasReturn())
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
function conclude(tx: Tx, deployment: Attempted, objection: CheckFailure | undefined): void {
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
  if (state === 'failed' && undo(tx, deployment, cause)) return
  const isHalted = state === 'failed' && halt(tx, deployment, cause.serviceName)
  storeVerdict(tx, deployment, { state, cause, ...(isHalted && { isHalted }) })
  stopAgain(tx, deployment.stack)
}

/**
 * Tries the other new releases of a deployment that has failed before its checks. One broken image may crash a worker,
 * and make a site answer with errors. Each release gets one result, so a site that has worked stays.
 */
export class LateChecks {
  readonly #deployment: Attempted
  readonly #check: DeploymentCheck
  /** When each service was first tried, in cluster time, by its ID. */
  readonly #firstMs = new Map<string, number>()
  /** The IDs of the services that have their result. */
  readonly #tried = new Set<string>()

  /** @param deployment as it was before its verdict. */
  constructor(deployment: Attempted, check: DeploymentCheck) {
    this.#deployment = deployment
    this.#check = check
  }

  /**
   * Tries each release that is stable by now.
   * @param nowMs cluster time.
   * @returns the final objections, and whether time alone may bring more.
   */
  async run(view: View, nowMs: number, signal: AbortSignal) {
    const deployment = this.#deployment
    const serves = (service: Service) => hasReached(view, service, 'serving', nowMs)
    const causes: DeploymentCause[] = []
    let isPending = false
    for (const service of deployedServices(view, deployment)) {
      const { id, spec } = service
      if (this.#tried.has(id) || !hasChanged(deployment, spec.Name)) continue
      // A site is not to blame while its database is down.
      if (![service, ...relatedServices(view, [service], 'dependencies')].every(serves)) continue
      const { state } = judgeService(view, service, nowMs)
      isPending ||= state === 'running'
      if (state !== 'done') continue
      const firstMs = this.#firstMs.get(id) ?? nowMs
      this.#firstMs.set(id, firstMs)
      const trial = { deployment, services: [service], checkedForMs: nowMs - firstMs }
      const objection = await this.#check(trial, signal)
      if (objection?.isFinal) causes.push(objection.cause)
      if (objection?.isFinal === false) isPending = true
      else this.#tried.add(id)
    }
    return { causes, isPending }
  }
}
