import { Option } from 'commander'
import { tolerating, type DaemonClient } from '../../client/daemon-client.js'
import { toServiceName } from '../../compose/stack/adapt/swarm-names.js'
import { endStates, listTasks } from '../../deploy/tasks.js'
import { call } from '../../routes/call.js'
import { readProject, removesOrphans } from '../compose/project.js'
import { selectServices } from '../compose/select.js'
import { wholeNumber } from '../flags.js'
import { setFailure } from '../outcome.js'
import { asService } from '../names/index.js'
import { operate } from './operate.js'
import { printLogs } from '../logs/command.js'
import { defaultTimeout, exitCodes, followReplicas } from '../deploy/apply.js'
import { buildDeployCommand } from '../deploy/command.js'
import { deploy, deployMissing } from '../deploy/deploy.js'
import { readProgress } from '../deploy/outcome.js'
import { awaitDaemon, RetryingClient } from '../deploy/timeout.js'
import { SwarmError } from '../../model/errors.js'
import { parseDurationMs } from '../../model/text/duration.js'
import { env, pause } from '../env.js'
import { getTarget } from '../target.js'

const pollMs = 1000
const interruptedCode = 130

export const upCommand = buildDeployCommand('up')
  .summary('Deploy a Compose file, and return when Compose would')
  .description(
    `Deploys as 'skep deploy' does, and has its exit codes. As in Compose, it builds only the images that are missing.
Without --detach or --wait, it prints the logs until all containers have ended, and Ctrl+C stops the services.`,
  )
  .argument('[SERVICE...]')
  .option('-d, --detach', 'Return once the containers have started', false)
  .addOption(
    new Option('--no-recreate', 'Only start the services that are deployed, and deploy the others').conflicts(
      ['forceRecreate', 'alwaysRecreateDeps', 'deps', 'scale', 'removeOrphans', 'dryRun'],
    ),
  )
  .option('--wait', 'Return once the containers are healthy', false)
  .option('--wait-timeout <SECONDS>', 'How long to wait (default: 600)', wholeNumber(0))
  .option('--no-log-prefix', 'Leave out the names of the replicas')
  .option('--timestamps', 'Print the time of each line', false)
  .action(async (named, { detach, wait: waits, waitTimeout, recreate, ...values }) => {
    const api = new RetryingClient(getTarget().endpoint)
    const timeout = waitTimeout ? `${waitTimeout}s` : defaultTimeout
    await awaitDaemon(api, parseDurationMs(timeout))
    const project = await readProject(api, named)
    const { model } = project
    const selectNames = (withDependencies: boolean) =>
      selectServices(model, named, withDependencies).map((key) => toServiceName(model.name, key))
    const isAttached = !detach && !waits && !values.dryRun
    const since = env.nowMs() / 1000
    const run = recreate ? deploy : deployMissing
    process.exitCode = await run(api, project, {
      ...values,
      services: named,
      rerun: await findCompleted(api, model.name, named),
      keepsImages: true,
      prune: values.removeOrphans || removesOrphans(project),
      detach: false,
      until: waits ? 'serving' : 'started',
      timeout,
    })
    if (!recreate && process.exitCode === 0) await readProgress(api, selectNames(true))
    if (!isAttached || process.exitCode !== 0) return

    console.error(
      'Printing the logs. Ctrl+C stops the services; to leave them running, use --detach next time',
    )
    const interrupted = new AbortController()
    const ended = new AbortController()
    for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => interrupted.abort())
    const stack = named.length === 0 ? model.name : undefined
    const logs = printLogs(api, selectNames(false), { ...values, stack, since, follow: true }, ended)
    try {
      process.exitCode ||= await awaitEnd(api, selectNames(false), interrupted.signal)
      if (interrupted.signal.aborted) {
        const { changed: stopped } = await operate(api, 'stop', selectNames(values.deps).map(asService))
        await followReplicas(api, stopped)
        setFailure(new SwarmError('Aborted', 'interrupted by a signal, which stops the services'))
      } else if (process.exitCode !== 0) setFailure(new Error('the last container to end has failed'))
    } finally {
      ended.abort()
      await logs
    }
  })

/** Returns the keys of the services that have completed. Compose runs such a service again if the command names it. */
async function findCompleted(
  api: DaemonClient,
  id: string,
  keys: readonly string[],
): Promise<readonly string[]> {
  if (keys.length === 0) return []
  const stack = await tolerating([404], call(api, 'GET /skep/v1/stacks/{id}', { id }))
  const completed = stack?.services.filter(({ state }) => state === 'complete') ?? []
  const names = completed.map(({ serviceName }) => serviceName)
  return keys.filter((key) => names.includes(toServiceName(id, key)))
}

/** Waits until no task of these services is left to run, or for `interrupted`. @returns the exit code. */
async function awaitEnd(
  api: DaemonClient,
  service: readonly string[],
  interrupted: AbortSignal,
): Promise<number> {
  // Wait for two polls in a row. The second sees a task that replaces a crashed one, and lets the last log lines arrive.
  for (let hadEnded = false; !interrupted.aborted; await pause(pollMs)) {
    const tasks = (await tolerating([404], listTasks(api, { service }))) ?? []
    const hasEnded = tasks.every(({ Status }) => endStates.includes(Status.State))
    const [newest] = tasks.toSorted((a, b) => b.Version.Index - a.Version.Index)
    if (hasEnded && hadEnded) return newest?.Status.State === 'failed' ? exitCodes.failed : 0
    hadEnded = hasEnded
  }
  return interruptedCode
}
