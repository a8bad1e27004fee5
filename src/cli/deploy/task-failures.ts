// Judges the tasks that have ended during a deployment.
import type { DaemonClient } from '../../client/daemon-client.js'
import { cronLabel } from '../../model/cron.js'
import { neverStarted } from '../../model/task-failure.js'
import type { ServiceSpec } from '../../model/spec/index.js'
import { stackLabel } from '../../model/stack.js'
import type { TaskResponse } from '../../routes/schema/types.js'
import { hasData } from '../compose/stack/local-data.js'
import { endedTasks, listTasks, logTail } from './log-tail.js'
import type { Expected } from './progress.js'
import { registryFailure } from './registry.js'

type Api = Pick<DaemonClient, 'json' | 'open'>

const notYetRunning = ['new', 'pending', 'assigned', 'accepted', 'preparing', 'ready', 'starting']

/** Returns the IDs of a stack's tasks that run or have ended. Call this before the deployment is stored. */
export async function formerTasksOf(api: Api, stack: string): Promise<ReadonlySet<string>> {
  const tasks = await listTasks(api, { label: [`${stackLabel}=${stack}`] })
  return new Set(tasks.flatMap(({ ID, Status }) => (notYetRunning.includes(Status.State) ? [] : ID)))
}

/** A failure that only the user can repair. */
export interface Diagnosis {
  readonly advice: string
  /** True if further restarts are not worth waiting for. */
  readonly isFinal: boolean
}

/** Explains why a service's tasks end, if their states tell. @param tasks those since the deployment. */
export function diagnose(
  { name, mustComplete, sendsLogin }: Expected,
  tasks: readonly TaskResponse[],
): Diagnosis | undefined {
  const [last, ...earlier] = endedTasks(tasks)
  if (last?.Status.State === 'complete' && !mustComplete) {
    const advice = [
      `${name}: if this service is meant to end, declare that in one of two ways:`,
      '  Let another service depend on it with `condition: service_completed_successfully`.',
      `  Give it \`deploy: { mode: replicated-job }\`, and run 'docker service rm ${name}' before you deploy again.`,
    ].join('\n')
    // A single exit may be a server that somebody has stopped.
    const replicaOf = ({ Slot, NodeID }: TaskResponse) => Slot ?? NodeID
    const isRepeat = (task: TaskResponse) =>
      task.Status.State === 'complete' && replicaOf(task) === replicaOf(last)
    return { advice, isFinal: earlier.some(isRepeat) }
  }
  // With a new login, a refusal may still concern a task that was created with the old one.
  if (last?.Status.State !== 'rejected' || sendsLogin === true) return undefined
  if (registryFailure(last.Status.Err ?? '').kind !== 'denied') return undefined
  return {
    advice: `${name}: the registry refuses its node. If the image is private, run 'docker login', and deploy with --with-registry-auth`,
    isFinal: true,
  }
}

/**
 * Describes the tasks with data that have failed, with their logs. A running successor proves nothing about the data:
 * after a first start that failed halfway, the official database images skip their init scripts.
 */
export async function dataFailures(
  api: Api,
  services: readonly ServiceSpec[],
  expected: readonly Expected[],
): Promise<readonly string[]> {
  // A deployment does not run cron jobs.
  const watched = services.filter((spec) => hasData(spec) && spec.Labels?.[cronLabel] === undefined)
  const lines: string[] = []
  for (const { name, mustComplete, formerTasks } of expected) {
    if (!watched.some(({ Name }) => Name === name)) continue
    const failures = mustComplete ? ['failed'] : ['failed', 'complete']
    const tasks = await listTasks(api, { service: [name], '_up-to-date': ['true'] })
    const failed = tasks.filter(
      ({ ID, Status }) =>
        formerTasks?.has(ID) !== true &&
        failures.includes(Status.State) &&
        !neverStarted(Status.State, Status.Failure),
    )
    if (failed.length === 0) continue
    lines.push(
      ...(await logTail(api, name, failed)),
      `${name} has recovered, but a task with data failed during this deployment.`,
      'Check that data: many images skip their init scripts if an earlier start has begun them.',
    )
  }
  return lines
}
