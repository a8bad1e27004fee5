import { Command } from 'commander'
import { call } from '../../routes/call.js'
import { hostOption, tableFormatOption } from '../flags.js'
import { formatTable } from '../table.js'
import { connect } from '../target.js'

export const lsCommand = new Command('ls')
  .summary('List the stacks')
  .description('Lists the stacks of the swarm, each with its state and the number of its services.')
  .option('-a, --all', 'Also list stopped stacks', false)
  .option('-q, --quiet', 'Only print the names', false)
  .addOption(hostOption())
  .addOption(tableFormatOption())
  .action(async ({ all, quiet, format }) => {
    const { stacks } = await call(connect(), 'GET /skep/v1/stacks')
    // Scripts look for Compose's fields, and for its words `running` and `exited`.
    const words = new Map([
      ['converged', 'running'],
      ['stopped', 'exited'],
    ])
    const rows = stacks
      .filter(({ state }) => all || state !== 'stopped')
      .map(({ stackName, state, serviceNames }) => ({
        Name: stackName,
        Status: `${words.get(state) ?? state}(${serviceNames.length})`,
      }))
    if (quiet) for (const { Name } of rows) console.log(Name)
    else if (format === 'json') console.log(JSON.stringify(rows))
    else
      console.log(
        formatTable([['NAME', 'STATUS'], ...rows.map(({ Name, Status }) => [Name, Status])]).join('\n'),
      )
  })
