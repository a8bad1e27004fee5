// Runs the container of `skep run`. A swarm has no one-off containers, so this creates a temporary job service with one
// task, relays its input and output, and removes the service afterwards.
import { fstatSync } from 'node:fs'
import { constants } from 'node:os'
import { tolerating, type DaemonClient } from '../../client/daemon-client.js'
import { newId } from '../../env/id.js'
import type { Service } from '../../model/objects.js'
import { oneOffSpec } from '../../model/services/one-off.js'
import type { ContainerSpec, ServiceSpec } from '../../model/spec/index.js'
import type { TaskResponse } from '../../routes/schema/types.js'
import { call } from '../../routes/call.js'
import { getImage } from '../../deploy/choose-image.js'
import { containerName, endStates, listTasks } from '../../deploy/tasks.js'
import { pullHeaders } from '../deploy/registry-headers.js'
import type { KnownService } from '../names/resolve.js'
import { Attachment, AttachRefusal, outputLagMs } from './attachment.js'
import { LogPrinter } from './log-printer.js'
import { watchChanges, exitCodes } from './waiting.js'
import { startDeadline } from '../deploy/timeout.js'
import { env } from '../env.js'
import { setOutcome } from '../outcome.js'

const stopSignals = ['SIGINT', 'SIGTERM', 'SIGHUP'] as const

/** Returns `with the image web:2@sha256:0123456789ab`. The digest tells two builds of one tag apart. */
export function describeImage(spec: ServiceSpec): string {
  return `with the image ${getImage(spec).replace(/(?<=@sha256:[0-9a-f]{12}).*/, '')}`
}

/** Runs a service's container once, as a temporary job. @returns the exit code. */
export async function runOneOff(
  api: DaemonClient,
  service: KnownService,
  changes: ContainerSpec,
  options: {
    readonly format: string
    readonly detach: boolean
    readonly interactive: boolean
    readonly withRegistryAuth: boolean
  },
): Promise<number> {
  try {
    return await runJob(api, service, { ...changes, OpenStdin: !options.detach }, options)
  } catch (cause) {
    if (!(cause instanceof AttachRefusal)) throw cause
    if (options.interactive && (process.stdin.isTTY || !fstatSync(0).isCharacterDevice()))
      throw new Error(`${cause.message}. To run it without input, add </dev/null`, { cause })
    console.error(`! ${cause.message}. Its log follows, which is no exact copy of binary or long output`)
    return runJob(api, service, changes, options)
  }
}

async function runJob(...[api, service, changes, options]: Parameters<typeof runOneOff>): Promise<number> {
  const { format, detach, interactive, withRegistryAuth } = options
  const replicas = service.id
    ? await listTasks(api, { service: [service.id], 'desired-state': ['running'] })
    : []
  const [slot = 1] = replicas.flatMap(({ Slot }) => Slot ?? []).sort((a, b) => a - b)
  const json = oneOffSpec(service, { suffix: newId(env).slice(0, 6), slot, changes })
  const headers = withRegistryAuth ? await pullHeaders(json.TaskTemplate?.ContainerSpec?.Image ?? '') : {}

  let signalCode: number | undefined
  const cancel = new AbortController()
  for (const name of stopSignals)
    process.once(name, () => {
      signalCode = 128 + constants.signals[name]
      cancel.abort()
    })
  const { ID: id } = await call(api, 'POST /services/create', { json, headers })
  if (detach) {
    setOutcome({ serviceId: id, serviceName: json.Name })
    console.log(json.Name)
    return 0
  }
  try {
    const { task, isCut } = await follow(
      api,
      { id, spec: json },
      format === 'json' ? process.stderr : process.stdout,
      interactive,
      cancel.signal,
    )
    const { State, Err, ContainerStatus } = task?.Status ?? {}
    if (State === 'complete' && isCut)
      throw new Error('the command succeeded, but its output may be incomplete, because the connection broke')
    const ownCode = State === 'complete' ? 0 : (State === 'failed' && ContainerStatus?.ExitCode) || undefined
    const exitCode = ownCode ?? signalCode ?? exitCodes.failed
    const error = ownCode === undefined ? Err || 'it was stopped, or its node was lost' : Err
    if (format === 'json') setOutcome({ exitCode, error })
    else if (error) console.error(`the command did not succeed: ${error}`)
    return exitCode
  } finally {
    await startDeadline().ask(() => tolerating([404], call(api, 'DELETE /services/{id}', { id })))
  }
}

/**
 * Prints the output of a job's only task, and what the task waits for.
 * @returns the task as it was at the end, and whether some of its output may be missing.
 */
async function follow(
  api: DaemonClient,
  { id: serviceId, spec }: Pick<Service, 'id' | 'spec'>,
  stdout: NodeJS.WriteStream,
  hasInput: boolean,
  cancelled: AbortSignal,
): Promise<{ readonly task?: TaskResponse; readonly isCut?: boolean }> {
  const { OpenStdin = false, TTY = false } = spec.TaskTemplate?.ContainerSpec ?? {}
  let log: LogPrinter | undefined
  let attachment: Attachment | undefined
  let openAtMs = Infinity
  let shown = ''
  try {
    for await (const _ of watchChanges(api, serviceId, cancelled)) {
      const tasks = await startDeadline().ask(() =>
        tolerating([404], listTasks(api, { service: [serviceId] })),
      )
      if (tasks === undefined) break
      const [task] = tasks
      if (task === undefined) continue
      const { State, Err, ContainerStatus } = task.Status
      const isCreated = Boolean(ContainerStatus?.ContainerID)
      if (isCreated && !OpenStdin) log ??= new LogPrinter(env, api, task.ID, stdout, process.stderr)
      if (endStates.includes(State) || task.DesiredState === 'shutdown') {
        await attachment?.drain()
        return { task, isCut: (await attachment?.close()) === false }
      }
      if (isCreated && OpenStdin)
        attachment ??= await Attachment.open(
          api,
          containerName(spec.Name, task),
          TTY ? 'terminal' : stdout,
          hasInput,
        )
      if (attachment?.isOpen) {
        openAtMs = env.monotonicMs()
        if (TTY && State === 'running') await attachment.resize()
      }
      const isLost = attachment?.isOpen === false && env.monotonicMs() - openAtMs > outputLagMs
      const notice = isLost ? 'The connection is lost, but the task runs on. Ctrl+C stops it' : Err
      if (notice && notice !== shown) console.error(`! ${(shown = notice)}`)
    }
    return {}
  } finally {
    await attachment?.close()
    await log?.finish()
  }
}
