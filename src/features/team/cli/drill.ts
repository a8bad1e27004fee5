import { Command } from 'commander'
import { printAs } from '../../../cli/flags.js'
import { findScope } from '../../../cli/names/index.js'
import { progressLine, readWithRetries, watchOperation } from '../../../cli/operations/watch.js'
import { formatDrillLines } from '../../../cli/status/drill-table.js'
import { connect } from '../../../cli/target.js'
import { getOperationId } from '../../../model/operations/operations.js'
import { call } from '../../../routes/call.js'

export const drillCommand = new Command('drill')
  .summary("Prove a stack's backups in a sealed copy")
  .description(
    `Restores the newest backups into a sealed copy of the deployed stack, runs each skep.drill.check there, and removes the
copy. Without a name, takes all stacks that have a check. Exits with 1 if a drill fails. It continues if this command ends.`,
  )
  .argument('[STACK]')
  .action(async (wanted = '', _flags, command) => {
    const format = String(command.parent?.getOptionValue('format'))
    const api = connect()
    const query = { name: await findScope(api, wanted) }
    const { stackNames } = await call(api, 'POST /skep/v1/drills/run', { query })
    for (const name of stackNames) await watchOperation(api, getOperationId('drill', name), progressLine())

    const scope = { name: stackNames.length === 1 ? stackNames[0] : '' }
    const status = await readWithRetries(() => call(api, 'GET /skep/v1/status', { query: scope }))
    const drills = (status.drills ?? []).filter(
      ({ stackName, checks }) => stackNames.includes(stackName) && checks.length > 0,
    )
    const errors = drills.flatMap(({ stackName, failure }) =>
      failure === undefined ? [] : `! the drill of ${stackName} has failed: ${failure.error}`,
    )
    printAs(format, drills, [...errors, ...formatDrillLines(drills)].join('\n'))
    if (drills.length < stackNames.length)
      throw new Error('a drill was cancelled, because its stack or its check is gone')
    if (errors.length > 0) process.exitCode = 1
  })
