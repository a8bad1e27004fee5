// `skep stop`, `skep start` and `skep restart`, which share one implementation.
import { Command } from 'commander'
import { tolerating } from '../../client/daemon-client.js'
import type { ServiceAction } from '../../manager/control/interface.js'
import { argv, quoteCommand } from '../../model/text/shell.js'
import { call, type Api } from '../../routes/call.js'
import { exitCodes, followReplicas } from '../deploy/apply.js'
import { readProgress } from '../deploy/outcome.js'
import { hostOption, outcomeOption, stopTimeoutOption } from '../flags.js'
import { setFailure } from '../outcome.js'
import { expandToServices, type StackOrService } from '../names/index.js'
import { readStates } from '../status/states.js'
import { sortDependentsFirst } from './order.js'
import { select } from './select.js'
import { watchStopHooks } from './stop-hooks.js'
import { connect } from '../target.js'
import { hasReason, wrongState } from '../../model/errors.js'

function newCommand(action: ServiceAction, description: string) {
  return new Command(action)
    .description(
      `${description}
Without a name, takes this directory's Compose project. Waits for the services, and has the exit codes of 'skep deploy'.`,
    )
    .argument('[SERVICE|STACK...]')
    .option('-d, --detach', 'Do not wait for the services', false)
    .addOption(hostOption())
    .addOption(outcomeOption('the state of the services'))
    .action(async (names, { detach, ...more }) => {
      const api = connect()
      const chosen = await select(api, names)
      const subjects = action === 'restart' && names.length === 0 ? await withoutJobs(api, chosen) : chosen
      if (action === 'start' && subjects.length === 0)
        throw new Error("nothing is deployed to start: run 'skep up'")
      if ('deps' in more && more.deps === false) await mustTouchOnly(api, subjects)
      const stopSeconds = 'timeout' in more ? Number(more.timeout) : undefined
      const applyFiles = async () => {
        if (action === 'stop') return true
        const { applyEditedFiles } = await import('./edited-files.js')
        return applyEditedFiles(api, names, subjects, action === 'restart')
      }

      const listHookFailures = detach || action === 'start' ? undefined : await watchStopHooks(api, subjects)

      // Apply edited files first: their update replaces the tasks, so the restart need not replace them again. With
      // `--timeout`, apply them last, because the update would stop the containers without that grace period.
      let isApplied = stopSeconds === undefined ? await applyFiles() : undefined
      const { changed, failures } = await operate(api, action, subjects, {
        stopSeconds,
        isNamed: names.length > 0,
      })
      isApplied ??= await applyFiles()

      if (detach) await readProgress(api, changed)
      else process.exitCode = await followReplicas(api, changed)
      // If the replicas do not run either, their report has named the cause.
      const unreported = !detach && process.exitCode === 0 ? failures : []
      const errors = [...unreported, ...((await listHookFailures?.()) ?? [])]
      for (const failure of errors) {
        console.error(`! ${failure}`)
        process.exitCode ||= exitCodes.failed
      }
      // People often restart in order to apply a file, so an unapplied one is a failure. For a start, it is not.
      if (!isApplied && action === 'restart') {
        errors.push("some edited files are not applied: to deploy this checkout, run 'skep deploy'")
        process.exitCode ||= exitCodes.troubled
      }
      if (errors.length > 0) setFailure(wrongState(errors.join('\n')))
    })
}

/**
 * Stops, starts or restarts stacks and services.
 * @param isNamed whether the user has named the subjects.
 * @returns what `followReplicas` must wait for, and the failures that a start has met at once, such as a migration's.
 */
export async function operate(
  api: Api,
  action: ServiceAction,
  subjects: readonly StackOrService[],
  { stopSeconds, isNamed }: { readonly stopSeconds?: number | undefined; readonly isNamed?: boolean } = {},
) {
  const changed = []
  const failures = new Set<string>()
  for (const { kind, name } of await sortDependentsFirst(api, subjects)) {
    const request = call(api, `POST /skep/v1/${kind}s/{id}/${action}`, { id: name, query: { stopSeconds } })
    const response = await tolerating(action === 'start' ? [] : [404], request).catch((error: unknown) => {
      // A project may keep some of its services at zero on purpose.
      if (kind === 'service' && !isNamed && hasReason(error, 'no-replicas'))
        return { services: [], cause: undefined }
      throw error
    })
    const { services, cause } = response ?? {}
    if (services === undefined) {
      console.error(`! ${kind} ${name} is not deployed`)
      continue
    }
    if (action === 'start' && cause !== undefined)
      failures.add(
        `${cause.serviceName} has failed, so the newest release does not run: ${cause.text}. Correct it and deploy again, or roll back`,
      )
    const affected = services.map(({ serviceName }) => serviceName).sort()
    if (kind === 'stack') changed.push({ name, replicasOf: kind, services: affected })
    else changed.push(...new Set([name, ...affected]))
  }
  return { changed, failures }
}

/** Drops the jobs from a list of services. For a whole stack, the swarm skips them itself. */
async function withoutJobs(api: Api, subjects: readonly StackOrService[]) {
  if (subjects[0]?.kind === 'stack') return subjects
  const states = await readStates(api, await expandToServices(api, subjects))
  const jobs = states.filter(({ state }) => state === 'complete' || state === 'scheduled')
  return subjects.filter(({ name }) => !jobs.some(({ serviceName }) => serviceName === name))
}

/** Refuses `--no-deps` if other services would restart too, because they depend on these with `restart: true`. */
async function mustTouchOnly(api: Api, subjects: readonly StackOrService[]): Promise<void> {
  for (const { name: id } of subjects.filter(({ kind }) => kind === 'service')) {
    const { effects } = await call(api, 'POST /skep/v1/services/{id}/restart/plan', { id })
    const other = effects.find(({ serviceName }) => !subjects.some(({ name }) => name === serviceName))
    if (other !== undefined)
      throw new Error(
        `${other.serviceName} would get new containers too: leave out --no-deps, or run ${quoteCommand(argv('docker service update --force', id))}`,
      )
  }
}

export const stopCommand = newCommand(
  'stop',
  'Ends the tasks, until a start, a deployment or a scaling. Releases, volumes and logs stay.',
)
  .summary('Stop services, and keep their data')
  .addOption(stopTimeoutOption())

export const startCommand = newCommand(
  'start',
  'Starts services, and those that they depend on, with the release and the replicas that they had.',
).summary('Start stopped services as they were')

export const restartCommand = newCommand(
  'restart',
  `Gives each replica a new container with the deployed image and settings. In the project's directory, it also applies the
configs, secrets and mounted files that you have edited, unless your checkout is older than the release.`,
)
  .option('--no-deps', 'Refuse if other services would restart too')
  .addOption(stopTimeoutOption())
