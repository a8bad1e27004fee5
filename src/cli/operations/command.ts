import { Command } from 'commander'
import { call } from '../../routes/call.js'
import { formatOption, hostOption, printAs } from '../flags.js'
import { formatTable } from '../table.js'
import { connect } from '../target.js'
import { formatAge } from '../times.js'
import { formatStatus, progressLine, watchOperation } from './watch.js'

export const operationCommand = new Command('operation')
  .summary('List, watch and cancel long work')
  .description('Shows the long work that the leader does, such as drains, moves, restores and backups.')
  .addOption(hostOption())
  .addOption(formatOption('Text for people, or the response of the API'))
  .helpCommand(false)

operationCommand
  .command('ls')
  .alias('list')
  .description('List the running and the recent operations')
  .action(async () => {
    const response = await call(connect(), 'GET /skep/v1/operations')
    const rows = response.operations.map((operation) => {
      const { id, kind, subject, author = '-', state, updatedAt } = operation
      return [id, kind, subject, author, state, formatAge(updatedAt), formatStatus(operation)]
    })
    const table = formatTable([['ID', 'KIND', 'SUBJECT', 'AUTHOR', 'STATE', 'CHANGED', 'STATUS'], ...rows])
    printAs(operationCommand.opts().format, response, table.join('\n'))
  })

operationCommand
  .command('watch')
  .description('Wait for an operation, and exit with 1 unless it is done')
  .argument('<ID>')
  .action(async (id) => {
    const { format } = operationCommand.opts()
    const operation = await watchOperation(
      connect(),
      id,
      format === 'text' ? progressLine() : () => undefined,
    )
    if (operation === undefined) throw new Error(`operation ${id} not found: see 'skep operation ls'`)
    for (const warning of operation.warnings) console.error(`! ${warning}`)
    printAs(format, operation, formatStatus(operation))
    if (operation.state !== 'done') process.exitCode = 1
  })

operationCommand
  .command('cancel')
  .description('Undo a drain, a move or a restore, and say what stays')
  .argument('<ID>')
  .action(async (id) => {
    const operation = await call(connect(), 'POST /skep/v1/operations/{id}/cancel', { id })
    printAs(operationCommand.opts().format, operation, formatStatus(operation))
  })
