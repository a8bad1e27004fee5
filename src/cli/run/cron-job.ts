// Implements `skep run` for a cron job, which is a job service with the label `skep.cron`: it starts a run now, outside
// the schedule, and waits for its result.
import type { DaemonClient } from '../../client/daemon-client.js'
import type { StartedRun } from '../../routes/schema/types.js'
import { call } from '../../routes/call.js'
import { formatProblemLines } from '../status/text.js'
import { LogPrinter } from './log-printer.js'
import { watchChanges, exitCodes } from './waiting.js'
import { startDeadline, type DeployTimeout } from '../deploy/timeout.js'
import { env } from '../env.js'
import { isOnNode, listTasks } from '../../deploy/tasks.js'
import { printAs } from '../flags.js'

/** How long to wait for the tasks of a timed-out job run to stop. Tasks on a lost node never report that they did. */
const stopTimeoutMs = 30_000

/** Starts a run of a cron job, and prints its logs. Sets the exit code. */
export async function runCronJob(
  api: DaemonClient,
  name: string,
  { detach, replace, format }: Readonly<{ detach: boolean; replace: boolean; format: string }>,
): Promise<void> {
  const started = await call(api, 'POST /skep/v1/services/{id}/run', { id: name, query: { replace } })
  const title = `run ${started.iteration} of ${name}`
  if (detach) return printAs(format, started, `${title} has started`)

  const logs = new Map<string, LogPrinter>()
  const stdout = format === 'json' ? process.stderr : process.stdout
  const watching = waitForRun(api, started, (id) => {
    if (!logs.has(id)) logs.set(id, new LogPrinter(env, api, id, stdout, process.stderr))
  })
  // Print the rest of the logs first, even if the wait has failed.
  await Promise.allSettled([watching])
  await Promise.all([...logs.values()].map((log) => log.finish()))
  const { ended, problems } = await watching

  if (format === 'json') printAs(format, ended)
  else if (ended.error !== undefined) console.error(`${title} did not succeed: ${ended.error}`)
  process.exitCode = ended.exitCode ?? (ended.result === 'timed-out' ? exitCodes.timedOut : exitCodes.failed)
  // A run can succeed and still leave a problem. For example, a backup on a node without the data saves nothing.
  if (ended.result !== 'succeeded' || problems.length === 0) return
  console.error(
    [...formatProblemLines(problems), '', `${title} has succeeded, but needs attention`].join('\n'),
  )
  process.exitCode = exitCodes.failed
}

/**
 * Waits until the job run has ended, and prints what it is waiting for.
 * @param onContainer called after every change with the ID of each of the run's tasks that has a container.
 */
async function waitForRun(
  api: DaemonClient,
  { serviceId, iteration }: StartedRun,
  onContainer: (taskId: string) => void,
) {
  let stopTimeout: DeployTimeout | undefined
  let shownReason = ''
  for await (const _ of watchChanges(api, serviceId)) {
    const retries = startDeadline()
    const { services, problems } = await retries.ask(() =>
      call(api, 'GET /skep/v1/status', { query: { name: serviceId } }),
    )
    const [service] = services
    const serviceTasks = await retries.ask(() => listTasks(api, { service: [serviceId] }))
    const tasks = serviceTasks.filter(({ JobIteration }) => JobIteration?.Index === iteration)
    for (const { ID, Status } of tasks) {
      if (Status.ContainerStatus?.ContainerID) onContainer(ID)
    }

    if (service?.cron === undefined) break
    const { lastRun } = service.cron
    if (lastRun !== undefined && lastRun.iteration > iteration) break
    if (lastRun?.iteration === iteration) {
      stopTimeout ??= startDeadline(stopTimeoutMs)
      const isStopping = lastRun.result === 'timed-out' && tasks.some(isOnNode)
      if (!isStopping || stopTimeout.isOver) return { ended: lastRun, problems }
    }

    if (service.state === 'pending' && service.reason !== shownReason) {
      shownReason = service.reason
      console.error(`! ${shownReason}`)
    }
  }
  throw new Error(`the result of run ${iteration} is unknown, because the job has changed or run again`)
}
