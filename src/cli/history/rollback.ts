import { Command } from 'commander'
import { type DaemonClient, tolerating } from '../../client/daemon-client.js'
import { parseDurationMs } from '../../model/text/duration.js'
import { argv, inline } from '../../model/text/shell.js'
import { call } from '../../routes/call.js'
import { changeTexts } from '../change-text.js'
import { applyStack, defaultTimeout, exitCodes, followService, rollbackCalls } from '../deploy/apply.js'
import { effectLines } from '../deploy/text.js'
import { awaitDaemon, RetryingClient } from '../deploy/timeout.js'
import { formatOption, hostOption, leaveDataOption, nonEmpty, printAs, wholeNumber } from '../flags.js'
import { mustMeanStack } from '../names/declarations.js'
import { findService, listServices, stackHere } from '../names/index.js'
import { fullMount, listNamedObjects } from '../names/resolve.js'
import { getTarget } from '../target.js'
import type { SpecsHistory } from '../../routes/schema/types.js'

export const rollbackCommand = new Command('rollback')
  .summary('Return a stack to its last working deployment')
  .description(
    `Returns a stack to its last working deployment, by default that of this directory's Compose project. The stack gets all
its services, networks, configs and secrets back at once, as with 'skep deploy --prune'. Its data stays as it is, and
jobs that have completed, such as migrations, do not run again. A second rollback goes no further back.

A single service needs --to. The command waits for the services, and has the exit codes of 'skep deploy'.`,
  )
  .argument('[SERVICE|STACK]', '', nonEmpty)
  .option('--to <N>', "The deployment or revision to go back to, as 'skep history' lists it", wholeNumber(1))
  .option('--from <N>', 'The deployment or revision to undo. Refuse if there is a newer one', wholeNumber(1))
  .addOption(leaveDataOption())
  .option('--dry-run', 'Only show what would change; exit with 10 if anything would', false)
  .option(
    '--with-registry-auth',
    'For a stack: send your registry logins to the nodes, so that they can pull the images',
    false,
  )
  .option('-d, --detach', 'Do not wait for the services', false)
  .option('--timeout <DURATION>', 'How long to wait', defaultTimeout)
  .addOption(hostOption())
  .addOption(formatOption('Text for people, or the plan of --dry-run as the API returns it'))
  .action(async (given, values) => {
    const { from, to, format } = values
    const wanted = given ?? stackHere()
    const api = new RetryingClient(getTarget().endpoint)
    await awaitDaemon(api, parseDurationMs(values.timeout))
    const remedy = `choose a number from ${inline(argv('skep history', wanted))}, and add --to N`

    const history = await tolerating([404], call(api, 'GET /skep/v1/stacks/{id}/specs', { id: wanted }))
    if (history !== undefined) {
      mustMeanStack(wanted)
      const working = history.deployments.find(({ deploymentId }) => deploymentId === history.rollbackTo)
      const number = to ?? working?.number
      if (number === undefined) throw new Error(`no earlier deployment of ${wanted} has worked: ${remedy}`)
      const ends = { from: findDeployment(history, from), to: findDeployment(history, number) }
      if (ends.to.current)
        console.error(`${wanted} is at deployment ${number} already. To go further back, ${remedy}`)
      else if (format === 'text') console.log(`${wanted} goes back to deployment ${number}`)
      const leaveData = await fullMounts(api, wanted, values.leaveData)
      process.exitCode = await applyStack(api, wanted, rollbackCalls(api, wanted, ends, leaveData), values)
      return
    }
    const name = await findService(api, wanted)
    if (to === undefined) throw new Error(`${name} is a single service: ${remedy}`)
    const leaveData = await fullMounts(api, name, values.leaveData)
    const query = { revision: to, from, leaveData }
    if (values.dryRun) {
      const plan = await call(api, 'POST /skep/v1/services/{id}/rollback/plan', { id: name, query })
      printAs(format, plan, [...changeTexts(plan.changes), ...effectLines(plan.effects)].join('\n'))
      if (plan.changes.length + plan.effects.length > 0) process.exitCode = exitCodes.changes
      return
    }
    const response = await call(api, 'POST /skep/v1/services/{id}/rollback', { id: name, query })
    printAs(format, response, `service ${name} goes back to revision ${to}`)
    if (!values.detach) process.exitCode = await followService(api, name, values)
  })

/** Finds a deployment by its number, by default the newest. @throws {Error} if the history lacks it. */
function findDeployment({ stackName, deployments }: SpecsHistory, wanted: number | undefined) {
  const found = deployments.find(({ number }) => wanted === undefined || number === wanted)
  if (found !== undefined) return found
  const known = deployments.map(({ number }) => number).join(', ')
  throw new Error(`stack ${stackName} has no deployment ${wanted}: it has ${known}`)
}

/** Gives the values of `--leave-data` their full names. `scope` is the stack or service that goes back. */
async function fullMounts(api: DaemonClient, scope: string, mounts: readonly string[] | undefined) {
  if (mounts === undefined) return undefined
  const all = listNamedObjects(await listServices(api))
  const { stack = scope } = all.find(({ name }) => name === scope) ?? {}
  return mounts.map((mount) => fullMount(all, stack, mount))
}
