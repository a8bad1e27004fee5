import { Argument, Command } from 'commander'
import { DaemonClient } from '../../client/daemon-client.js'
import type { NetworkDiffResponse } from '../../routes/schema/types.js'
import { call } from '../../routes/call.js'
import { formatOption, hostOption } from '../flags.js'
import { table } from '../table.js'

export const netCommand = new Command('net')
  .summary("Compare this node's kernel with what the swarm's networks need")
  .description(
    `Compares this node's kernel with what the swarm's networks need: interfaces, routes and packet filters.
The daemon repairs differences by itself within seconds. Exits with 1 if it finds any.`,
  )
  .addArgument(new Argument('<action>').choices(['diff']))
  .argument('[NETWORK]')
  .addOption(hostOption())
  .addOption(formatOption('Text for people, or what /skep/v1/network/diff answers'))
  .action(async (_action, network, { host, format }) => {
    const diff = await call(new DaemonClient(host), 'GET /skep/v1/network/diff', { query: { network } })
    console.log(format === 'json' ? JSON.stringify(diff, undefined, 2) : diffText(diff))
    if (diff.problem !== '' || diff.differences.length > 0) process.exitCode = 1
  })

/** Formats the differences as a table, with the daemon's warnings. */
export function diffText({ problem, warnings, repaired, differences }: NetworkDiffResponse): string {
  if (problem !== '') return `Overlay networks do not work on this node: ${problem}`
  const found =
    differences.length === 0
      ? ['No differences.']
      : table([['NETWORK', 'DIFFERENCE'], ...differences.map(({ network, what }) => [network, what])])
  return [
    ...warnings.map((warning) => `Warning: ${warning}`),
    ...found,
    `Repaired since the daemon started: ${repaired}`,
  ].join('\n')
}
