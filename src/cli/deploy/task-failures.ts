// Judges the tasks that have ended during a deployment.
import type { DaemonClient } from '../../client/daemon-client.js'
import { cronLabel } from '../../model/cron.js'
import { neverStarted } from '../../model/task-failure.js'
import type { ServiceSpec } from '../../model/spec/index.js'
import type { TaskResponse } from '../../routes/schema/types.js'
import { hasData } from '../compose/stack/local-data.js'
import { endedTasks, listTasks, logTail } from './log-tail.js'
import type { Expected } from './progress.js'
import { registryFailure } from './registry.js'

type Api = Pick<DaemonClient, 'json' | 'open'>

const notYetRunning = ['new', 'pending', 'assigned', 'accepted', 'preparing', 'ready', 'starting']

/** Returns the IDs of the tasks that run or have ended. */
export function startedTaskIds(tasks: readonly TaskResponse[]): ReadonlySet<string> {
  return new Set(tasks.flatMap(({ ID, Status }) => (notYetRunning.includes(Status.State) ? [] : ID)))
}

const replicaOf = ({ Slot, NodeID }: TaskResponse) => Slot ?? NodeID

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
      '  Remove its `restart`, its ports and its routes, and let no service wait for it to be healthy.',
      `  Give it \`deploy: { mode: replicated-job }\`, and run 'docker service rm ${name}' before you deploy again.`,
    ].join('\n')
    // A single exit may be a server that somebody has stopped.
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
  for (const { name, formerTasks } of expected) {
    if (!watched.some(({ Name }) => Name === name)) continue
    const tasks = await listTasks(api, { service: [name], '_up-to-date': ['true'] })
    const running = new Set(tasks.filter(({ Status }) => Status.State === 'running').map(replicaOf))
    // An exit with 0 counts only for a server, which runs again by now.
    const hasFailed = (task: TaskResponse) =>
      task.Status.State === 'failed' || (task.Status.State === 'complete' && running.has(replicaOf(task)))
    const failed = tasks
      .filter(hasFailed)
      .filter(
        ({ ID, Status }) => formerTasks?.has(ID) !== true && !neverStarted(Status.State, Status.Failure),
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
