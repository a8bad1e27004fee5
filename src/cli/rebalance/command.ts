import { Command } from 'commander'
import { formatCount } from '../../model/text/units.js'
import type { RebalanceResponse } from '../../routes/schema/types.js'
import { call } from '../../routes/call.js'
import { formatOption, hostOption, printAs } from '../flags.js'
import { findServices } from '../names/index.js'
import { formatTable } from '../table.js'
import { connect } from '../target.js'

export const rebalanceCommand = new Command('rebalance')
  .summary('Move tasks to nodes that joined or came back')
  .description(
    `Moves tasks of replicated services to the nodes where they would be placed now. Use it after nodes have joined or
come back. New tasks start before old ones stop. Tasks with data on their node (volumes of the local driver,
writable bind mounts) stay.

Prints the moves and returns. 'skep ps' shows their progress. With the label skep.rebalance=auto on a
service or on the swarm ('skep label'), this happens by itself.`,
  )
  .argument('[SERVICE|STACK]')
  .option('--dry-run', 'Only print what would move', false)
  .addOption(hostOption())
  .addOption(formatOption('Text for people, or the response of /skep/v1/rebalance'))
  .action(async (name, { dryRun, format }) => {
    const api = connect()
    const route = dryRun ? 'POST /skep/v1/rebalance/plan' : 'POST /skep/v1/rebalance'
    const parts: RebalanceResponse[] = []
    const services = name ? await findServices(api, name) : [undefined]
    for (const service of services) parts.push(await call(api, route, { query: { service } }))
    const response = {
      dryRun,
      moves: parts.flatMap(({ moves }) => moves),
      obstacles: parts.flatMap(({ obstacles }) => obstacles),
    }
    printAs(format, response, formatRebalance(response))
  })

/** Formats the moves as a table, followed by the reasons why other services do not move. */
export function formatRebalance({
  dryRun,
  moves,
  obstacles,
}: RebalanceResponse & { readonly dryRun: boolean }): string {
  const lines: string[] = []
  if (moves.length === 0) {
    lines.push('Nothing to move.')
  } else {
    const serviceCount = new Set(moves.map(({ serviceName }) => serviceName)).size
    const verb = dryRun ? 'would move' : 'will move'
    const rows = moves.map((move) => [move.taskName, move.fromHostname, move.toHostname, move.reason])
    lines.push(`${formatCount(moves.length, 'task')} of ${formatCount(serviceCount, 'service')} ${verb}:`, '')
    lines.push(...formatTable([['TASK', 'FROM', 'TO', 'WHY'], ...rows]))
  }

  if (obstacles.length > 0) lines.push('', 'Not moved:')
  for (const { serviceName, text, temporary } of obstacles) {
    lines.push(`  ${serviceName} ${text}${temporary ? ', for now' : ''}`)
  }
  return lines.join('\n')
}
