// Groups the crashes of a service into series, and finds a slot that is in one. Only the first crash of each is kept, because it usually shows the cause.
import type { Crash, Meta, Task } from '../../model/objects.js'
import { hasCompleted, isDesired, isRunning } from '../../model/tasks/task-predicates.js'
import { TaskState } from '../../model/tasks/task-state.js'
import { cutText } from '../../wire/bounds.js'
import { isSameExceptPlacement } from '../policy/same-spec.js'
import { lifetimeMs, maxFailures, stableMs } from './restart-policy.js'
import { getRestartRules, statusTimeMs } from './spec.js'

/** A series ends after this long without a crash. */
const seriesGapMs = 3_600_000
/** The number of series that a service keeps. */
const keptSeries = 10
const maxErrorBytes = 1000

export type Series = Omit<Crash, Exclude<keyof Meta, 'id'>>

/** Whether a task's container has failed by itself. A reboot is not the application's fault. */
export function hasCrashed({ status, spec, jobIteration }: Task): boolean {
  // Some servers exit with 0 after a fatal error. That counts if the container should always run.
  if (status.state === TaskState.Complete)
    return jobIteration === undefined && getRestartRules(spec.RestartPolicy).condition === 'any'
  return status.state === TaskState.Failed && status.failure !== 'lost'
}

/** A program that exits with 0 this soon has done no batch of work. */
const instantExitMs = 1000
/** A task that has run this long has ended a series of instant exits. */
const minRecoveryMs = 10_000

/**
 * Returns the latest crash of a slot whose crashes repeat without forming a crash loop: each comes after the task has
 * become stable, or each is an instant exit with 0. The series ends when a task outlasts that crash by far.
 * @param tasks all tasks of the slot.
 * @param nowMs cluster time.
 */
export function findRepeatedCrash(tasks: readonly Task[], current: Task, nowMs: number): Task | undefined {
  if ((current.restart?.attempts ?? 0) < maxFailures) return undefined
  const recent = tasks
    .filter((task) => task !== current && !isDesired(task))
    .sort((a, b) => statusTimeMs(b) - statusTimeMs(a))
    .slice(0, maxFailures)
  const isOfSeries = (task: Task) =>
    hasCrashed(task) && lifetimeMs(task) < seriesGapMs && isSameExceptPlacement(task.spec, current.spec)
  const [latest] = recent
  if (latest === undefined || !recent.every(isOfSeries)) return undefined

  const lateCrashes = recent.filter((task) => !hasCompleted(task) && lifetimeMs(task) >= stableMs)
  if (!recent.every(exitsAtOnce) && 2 * lateCrashes.length <= recent.length) return undefined
  const recoveryMs = Math.max(minRecoveryMs, 2 * Math.max(...recent.map(lifetimeMs)))
  return isRunning(current) && nowMs - statusTimeMs(current) > recoveryMs ? undefined : latest
}

function exitsAtOnce(task: Task): boolean {
  const { container, timestampMs } = task.status
  const ranMs = container?.startedAtMs === undefined ? lifetimeMs(task) : timestampMs - container.startedAtMs
  // A user who has chosen a restart delay means the program to run now and then.
  return hasCompleted(task) && ranMs < instantExitMs && task.spec.RestartPolicy?.Delay === undefined
}

/**
 * Adds the crashes that `known` does not count yet.
 * @returns the series to keep, the most recently active last. An unchanged series stays the same object.
 */
export function addCrashes(
  known: readonly Series[],
  serviceId: string,
  tasks: readonly Task[],
): readonly Series[] {
  const all = known.toSorted((a, b) => a.latestMs - b.latestMs)
  const countedMs = all.at(-1)?.latestMs ?? -Infinity
  const crashed = tasks
    .filter((task) => hasCrashed(task) && statusTimeMs(task) > countedMs)
    .sort((a, b) => statusTimeMs(a) - statusTimeMs(b) || a.status.timestampMs - b.status.timestampMs)
  for (const task of crashed) {
    const latest = { latestMs: statusTimeMs(task), latestAtUnixMs: task.status.timestampMs }
    const series = all.findLast((candidate) => continues(candidate, task))
    if (series === undefined) {
      all.push({ ...describeCrash(serviceId, task), count: 1, ...latest })
      continue
    }
    all.splice(all.indexOf(series), 1)
    all.push({ ...series, count: series.count + 1, ...latest })
  }
  return all.slice(-keptSeries)
}

/** Whether a crash repeats the first one of a series. One that ends differently may have another cause. */
function continues(series: Series, task: Task): boolean {
  return (
    statusTimeMs(task) - series.latestMs < seriesGapMs &&
    // Users see the nodes' times. These can be further apart, as after a clock step or a report that came late.
    Math.abs(task.status.timestampMs - series.latestAtUnixMs) < seriesGapMs &&
    task.specVersion === series.specVersion &&
    task.status.container?.exitCode === series.exitCode &&
    task.status.failure === series.failure
  )
}

function describeCrash(serviceId: string, { id, specVersion, slot, nodeId, status }: Task) {
  const exitCode = status.container?.exitCode
  return {
    id,
    serviceId,
    slot,
    endedAtUnixMs: status.timestampMs,
    error: cutText(status.err ?? '', maxErrorBytes),
    ...(specVersion !== undefined && { specVersion }),
    ...(nodeId !== undefined && { nodeId }),
    ...(status.failure !== undefined && { failure: status.failure }),
    ...(exitCode !== undefined && { exitCode }),
  }
}
