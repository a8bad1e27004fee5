// One drill of one stack: makes a sealed copy from its newest backups, and runs the user's checks there.
import { sleep } from '../../../env/env.js'
import { backupLabel } from '../../../model/backups/backups.js'
import { drillCheckLabel, getDrillCheck } from './labels.js'
import type { Drill, Service } from '../../../model/objects.js'
import { isServing } from '../../../model/tasks/task-predicates.js'
import { printableLines } from '../../../model/text/printable.js'
import { copyDeployedStack, readCopyProgress, type CopyContext } from '../copies/deployed.js'
import { runCheckCall } from './calls.js'
import { listChecks } from './requests.js'

const pollMs = 200
/** A task that no node fits would wait forever, and hold up the drills of other stacks. */
const maxDeployMs = 3600_000
/** The copy expires by itself, in case its drill cannot remove it. A restore has a limit of its own below this. */
const lifetimeMs = 3 * 24 * 3600_000

/** A failure that has the output of a check or a task. */
export class DrillError extends Error {
  readonly lastLines: readonly string[]

  constructor(message: string, lastLines: readonly string[]) {
    super(message)
    this.lastLines = lastLines
  }
}

export interface DrillRun {
  readonly stack: string
  readonly copyName: string
  readonly signal: AbortSignal
  readonly report: (step: NonNullable<Drill['run']>['step']) => Promise<void>
}

/** @throws {Error} with the reason why the backups are not proven. The caller must remove the copy in either case. */
export async function attemptDrill(
  manager: CopyContext,
  run: DrillRun,
): Promise<Omit<NonNullable<Drill['lastSuccess']>, 'atMs'>> {
  const { env, view } = manager
  const { stack, copyName } = run
  mustHaveBackups(manager, stack)
  const checks = listChecks(view, stack)
  const beganAtMs = env.monotonicMs()
  const { warnings } = await copyDeployedStack(manager, { name: copyName, original: stack, lifetimeMs })
  const backupAtMs = await awaitCopy(manager, run)
  const restoreMs = Math.round(env.monotonicMs() - beganAtMs)
  await run.report('checking')
  for (const service of checks) await runCheck(manager, run, service)
  return { backupAtMs, restoreMs, warnings }
}

/** A copy starts empty where it has no backup, and a check may overlook that. */
function mustHaveBackups({ view }: CopyContext, stack: string): void {
  const labelled = view.services.by('stack', stack).filter(({ spec }) => spec.Labels?.[backupLabel])
  for (const { spec } of labelled) {
    const replicas = view.localVolumes.by('service', spec.Name).flatMap(({ users }) => users)
    if (replicas.length > 0 && !replicas.some((replica) => view.backups.get(replica)?.volumes.length))
      throw new Error(`${spec.Name} has no backup yet: run 'skep backup now'`)
  }
}

/** Waits until the copy runs. @returns the time of its backups. */
async function awaitCopy({ env, view }: CopyContext, { copyName, signal, report }: DrillRun) {
  let deadlineMs = Infinity
  for (; ; await sleep(env, pollMs, signal)) {
    const {
      state = 'removing',
      error,
      lastLines = [],
      backupAtMs = 0,
    } = readCopyProgress(view, copyName) ?? {}
    if (state === 'ready') return backupAtMs
    if (state === 'removing') throw new Error(`its copy ${copyName} was removed`)
    if (state === 'failed') throw new DrillError(`its copy did not start: ${error}`, lastLines)
    if (state === 'deploying' && deadlineMs === Infinity) {
      deadlineMs = env.monotonicMs() + maxDeployMs
      await report('deploying')
    }
    if (env.monotonicMs() > deadlineMs)
      throw new Error('the services of its copy did not start within an hour')
  }
}

/** Runs a service's check in the first replica of its counterpart in the copy. */
async function runCheck({ view, getCallee }: CopyContext, run: DrillRun, original: Service): Promise<void> {
  const { stack, copyName, signal } = run
  const { Name } = original.spec
  const key = Name.startsWith(`${stack}_`) ? Name.slice(stack.length + 1) : Name
  const service = view.services.by('stack', copyName).find(({ spec }) => spec.Name === `${copyName}_${key}`)
  const tasks = service === undefined ? [] : view.tasks.by('service', service.id).filter(isServing)
  const [task] = tasks.toSorted((a, b) => a.slot - b.slot)
  const containerId = task?.status.container?.containerId
  if (task?.nodeId === undefined || containerId === undefined)
    throw new Error(`${Name} does not run in the copy, so its ${drillCheckLabel} cannot run`)
  const request = { containerId, command: getDrillCheck(original) ?? '' }
  const { exitCode, output } = await getCallee(task.nodeId).call(runCheckCall, request, { signal })
  if (exitCode === 0) return
  const lastLines = output === '' ? [] : printableLines(output).split('\n').slice(-20)
  throw new DrillError(`the ${drillCheckLabel} of ${Name} ended with code ${exitCode}`, lastLines)
}
