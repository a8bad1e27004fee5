import { fstatSync } from 'node:fs'
import { constants } from 'node:os'
import { tolerating, type DaemonClient } from '../../client/daemon-client.js'
import { newId } from '../../env/id.js'
import type { Service } from '../../model/objects.js'
import { oneOffSpec } from '../../model/one-off.js'
import type { ContainerSpec } from '../../model/spec/index.js'
import type { TaskResponse } from '../../routes/schema/types.js'
import { call } from '../api/call.js'
import { listTasks } from '../deploy/log-tail.js'
import { LogPrinter } from './log-printer.js'
import { env, exitCodes, newRetries } from './waiting.js'

const endStates = ['complete', 'failed', 'rejected', 'shutdown', 'orphaned']
const stopSignals = ['SIGINT', 'SIGTERM', 'SIGHUP'] as const

/** Runs a service's container once, as a job that exists only meanwhile. @returns the exit code. */
export async function runOneOff(
  api: DaemonClient,
  service: Pick<Service, 'id' | 'spec'>,
  changes: ContainerSpec,
  format: string,
): Promise<number> {
  const input = fstatSync(0)
  if (input.isFIFO() || input.isFile())
    console.error("! The task gets no input. To send some, use 'skep exec'")
  const replicas = await listTasks(api, { service: [service.id], 'desired-state': ['running'] })
  const [slot = 1] = replicas.flatMap(({ Slot }) => Slot ?? []).sort((a, b) => a - b)
  const json = oneOffSpec(service, { suffix: newId(env).slice(0, 6), slot, changes })

  let signalCode: number | undefined
  for (const name of stopSignals) process.once(name, () => (signalCode = 128 + constants.signals[name]))
  const { ID: id } = await call(api, 'POST /services/create', { json })
  try {
    const task = await follow(
      api,
      id,
      format === 'json' ? process.stderr : process.stdout,
      () => signalCode !== undefined,
    )
    const { State, Err, ContainerStatus } = task?.Status ?? {}
    const ownCode = State === 'complete' ? 0 : (State === 'failed' && ContainerStatus?.ExitCode) || undefined
    const exitCode = ownCode ?? signalCode ?? exitCodes.failed
    const error = ownCode === undefined ? Err || 'it was stopped, or its node was lost' : Err
    if (format === 'json') console.log(JSON.stringify({ exitCode, error }, undefined, 2))
    else if (error) console.error(`the command did not succeed: ${error}`)
    return exitCode
  } finally {
    await newRetries().ask(() => tolerating([404], call(api, 'DELETE /services/{id}', { id })))
  }
}

/** Prints the log of a job's only task, and what the task waits for. @returns the task as it was at the end. */
async function follow(
  api: DaemonClient,
  serviceId: string,
  stdout: NodeJS.WriteStream,
  isCancelled: () => boolean,
): Promise<TaskResponse | undefined> {
  let log: LogPrinter | undefined
  try {
    for (let shown = ''; !isCancelled(); await newRetries().pause()) {
      const tasks = await newRetries().ask(() => tolerating([404], listTasks(api, { service: [serviceId] })))
      if (tasks === undefined) break
      const [task] = tasks
      if (task === undefined) continue
      const { State, Err, ContainerStatus } = task.Status
      if (ContainerStatus?.ContainerID) log ??= new LogPrinter(env, api, task.ID, stdout, process.stderr)
      if (endStates.includes(State) || task.DesiredState === 'shutdown') return task
      if (Err && Err !== shown) console.error(`! ${(shown = Err)}`)
    }
    return undefined
  } finally {
    await log?.finish()
  }
}
