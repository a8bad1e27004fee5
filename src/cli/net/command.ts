import { Argument, Command } from 'commander'
import { DaemonClient } from '../../client/daemon-client.js'
import { formatOption, hostOption } from '../flags.js'
import { diffText, type NetworkDiffResponse } from './text.js'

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
    const query = network === undefined ? '' : `?network=${encodeURIComponent(network)}`
    const path = `/skep/v1/network/diff${query}`
    const diff = (await new DaemonClient(host).json('GET', path)) as NetworkDiffResponse
    console.log(format === 'json' ? JSON.stringify(diff, undefined, 2) : diffText(diff))
    if (diff.problem !== '' || diff.differences.length > 0) process.exitCode = 1
  })
