import { Command } from 'commander'
import { type DaemonClient, DaemonError, tolerating } from '../../client/daemon-client.js'
import { parseDurationMs } from '../../model/text/duration.js'
import { argv, quoteCommand } from '../../model/text/shell.js'
import { call } from '../../routes/call.js'
import { confirm } from '../ask.js'
import { changeTexts } from '../change-text.js'
import { applyStack, defaultTimeout, exitCodes, followService, rollbackCalls } from '../deploy/apply.js'
import { formatEffectLines } from '../deploy/text.js'
import { awaitDaemon, RetryingClient } from '../deploy/timeout.js'
import { hostOption, leaveDataOption, nonEmpty, outcomeOption, printAs, wholeNumber } from '../flags.js'
import { setFailure } from '../outcome.js'
import { mustMeanStack } from '../names/declarations.js'
import { findService, listServices, getCurrentStack } from '../names/index.js'
import { expandMount, listNamedObjects } from '../names/resolve.js'
import { getTarget } from '../target.js'
import type { SpecsHistory } from '../../routes/schema/types.js'

export const rollbackCommand = new Command('rollback')
  .description(
    `Returns a stack to its last working deployment, by default that of this directory's Compose project. The stack gets all
its services, networks, configs and secrets back at once, as with 'skep deploy --prune'. Its data stays as it is, and
so do its stored variables. Jobs that have completed, such as migrations, do not run again. A second rollback goes no
further back.

A single service needs --to. The command waits for the services, and has the exit codes of 'skep deploy'.`,
  )
  .argument('[SERVICE|STACK]', '', nonEmpty)
  .option('--to <N>', "The deployment or revision to go back to, as 'skep history' lists it", wholeNumber(1))
  .option('--from <N>', 'The deployment or revision to undo. Refuse if there is a newer one', wholeNumber(1))
  .addOption(leaveDataOption())
  .option('--restore-secrets', 'Do not ask before a secret or password gets a value that has been replaced')
  .option('--dry-run', 'Only show what would change; exit with 10 if anything would', false)
  .option(
    '--with-registry-auth',
    'For a stack: send your registry logins to the nodes, so that they can pull the images',
    false,
  )
  .option('-d, --detach', 'Do not wait for the services', false)
  .option('--timeout <DURATION>', 'How long to wait', defaultTimeout)
  .addOption(hostOption())
  .addOption(outcomeOption('the deployment or revision, or the plan of --dry-run'))
  .action(async (given, options) => {
    const wanted = given ?? getCurrentStack()
    const api = new RetryingClient(getTarget().endpoint)
    await awaitDaemon(api, parseDurationMs(options.timeout))

    const history = await tolerating([404], call(api, 'GET /skep/v1/stacks/{id}/specs', { id: wanted }))
    const rollBack = (chosen: RollbackOptions) =>
      history === undefined
        ? rollBackService(api, wanted, chosen)
        : rollBackStack(api, wanted, history, chosen)
    try {
      await rollBack(options)
    } catch (error) {
      const isQuestion = error instanceof DaemonError && error.details.reason === 'replaced-secret'
      if (!isQuestion || !process.stdin.isTTY || options.dryRun) throw error
      console.error(`! ${error.details.text}`)
      await confirm('Bring the old value back?')
      await rollBack({ ...options, restoreSecrets: true })
    }
  })

type RollbackOptions = Parameters<typeof applyStack>[3] & {
  readonly from?: number
  readonly to?: number
  readonly restoreSecrets?: true
  readonly leaveData?: readonly string[]
}

async function rollBackStack(
  api: RetryingClient,
  stack: string,
  history: SpecsHistory,
  options: RollbackOptions,
) {
  mustMeanStack(stack)
  const lastWorking = history.deployments.find(({ deploymentId }) => deploymentId === history.rollbackTo)
  const number = options.to ?? lastWorking?.number
  if (number === undefined)
    throw new Error(`no earlier deployment of ${stack} has worked: ${suggestHistory(stack)}`)

  const from = findDeployment(history, options.from)
  const to = findDeployment(history, number)
  if (to.current) {
    console.error(`${stack} is at deployment ${number} already. To go further back, ${suggestHistory(stack)}`)
  } else {
    console.log(`${stack} goes back to deployment ${number}`)
  }

  const leaveData = await expandMounts(api, stack, options.leaveData)
  const calls = rollbackCalls(api, stack, { from, to }, { leaveData, restoreSecrets: options.restoreSecrets })
  process.exitCode = await applyStack(api, stack, calls, options)
}

async function rollBackService(api: RetryingClient, wanted: string, options: RollbackOptions) {
  const { from, to, format } = options
  const name = await findService(api, wanted)
  if (to === undefined) throw new Error(`${name} is a single service: ${suggestHistory(wanted)}`)
  const leaveData = await expandMounts(api, name, options.leaveData)
  const query = { revision: to, from, leaveData, restoreSecrets: options.restoreSecrets }

  if (options.dryRun) {
    const plan = await call(api, 'POST /skep/v1/services/{id}/rollback/plan', { id: name, query })
    const lines = [...changeTexts(plan.changes), ...formatEffectLines(plan.effects)]
    printAs(format, plan, lines.join('\n'))
    if (plan.changes.length + plan.effects.length > 0) process.exitCode = exitCodes.changes
    return
  }

  const response = await call(api, 'POST /skep/v1/services/{id}/rollback', { id: name, query })
  printAs(format, response, `service ${name} goes back to revision ${to}`)
  if (options.detach) return
  process.exitCode = await followService(api, name, options)
  if (process.exitCode !== 0)
    setFailure(new Error(`${name} does not run as it should: see ${quoteCommand(argv('skep status', name))}`))
}

function suggestHistory(name: string): string {
  return `choose a number from ${quoteCommand(argv('skep history', name))}, and add --to N`
}

/** Finds a deployment by its number, by default the newest. @throws {Error} if the history lacks it. */
function findDeployment({ stackName, deployments }: SpecsHistory, wanted: number | undefined) {
  const deployment = deployments.find(({ number }) => wanted === undefined || number === wanted)
  if (deployment !== undefined) return deployment
  const known = deployments.map(({ number }) => number).join(', ')
  throw new Error(`stack ${stackName} has no deployment ${wanted}: it has ${known}`)
}

/**
 * Expands the service names in the values of `--leave-data`, such as `db:/data` to `shop_db:/data`. `scope` is the
 * stack or service to roll back.
 */
async function expandMounts(api: DaemonClient, scope: string, mounts: readonly string[] | undefined) {
  if (mounts === undefined) return undefined
  const services = listNamedObjects(await listServices(api))
  const stack = services.find(({ name }) => name === scope)?.stack ?? scope
  return mounts.map((mount) => expandMount(services, stack, mount))
}
