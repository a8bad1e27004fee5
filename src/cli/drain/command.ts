import { Command } from 'commander'
import type { DrainPlan } from '../../routes/schema/placement.js'
import { formatOption, hostOption, printAs } from '../flags.js'
import { mustKnowNodes, shortPaths } from '../names/index.js'
import { setOutcome } from '../outcome.js'
import { Drain } from './drain.js'
import { connect } from '../target.js'

/** `skep drain` exists because `docker node update --availability drain` can neither warn, nor move data, nor wait. */
export const drainCommand = new Command('drain')
  .summary('Drain a node, with or without its volumes')
  .description(
    `Drains a node, like 'docker node update --availability drain'. Names the tasks that will wait, stop, or
move without their data. Refuses if no other node can run a task that has no data on this one.
With --move-data, it drains the node only after all data of its services has moved. That continues if this
command ends: see 'skep operation ls'.`,
  )
  .argument('<NODE>')
  .option('--move-data', 'First move the volumes and directories of services to other nodes', false)
  .option('--wait', 'End when no task runs on the node', false)
  .option('--dry-run', 'Only print what would happen', false)
  .addOption(hostOption())
  .addOption(formatOption('Text for people, or the plan and its results'))
  .action(async (name, options) => {
    const api = connect()
    await mustKnowNodes(api, name)
    let operationId: string | undefined
    const onStart = (plan: DrainPlan, id: string) => {
      operationId = id
      setOutcome({ ...plan, operationId })
    }
    const outcome = await new Drain(api, name, {
      ...options,
      short: await shortPaths(api),
      onStart,
    }).perform()
    printAs(options.format, { ...outcome, operationId })
    if (outcome.errors.length > 0) process.exitCode = 1
  })
