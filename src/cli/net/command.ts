import { DaemonClient, hostFlag, hostHelp } from '../daemon-client.js'
import { parseCommand } from '../flags.js'
import { diffText, type NetworkDiffResponse } from './text.js'

const usage = `Usage: skep net diff [NETWORK] [OPTIONS]

Compares this node's kernel with what the swarm's networks need: interfaces, routes and packet filters.
The daemon repairs differences by itself within seconds. Exits with 1 if it finds any.

Options:
${hostHelp}
      --format text|json   Text for people, or what /skep/v1/network/diff answers (default text)
  -h, --help               Print this help`

/** `skep net diff`: whether the networks of this node are as they should be. */
export const netCommand = {
  name: 'net',
  summary: "Compare this node's kernel with what the swarm's networks need",
  usage,
  run: async (args: readonly string[]): Promise<number> => {
    const { values, positionals, format } = parseCommand(args, hostFlag, { least: 1, most: 2 })
    const [action, network] = positionals
    if (action !== 'diff') throw new Error(`'${action ?? ''}' is not a command: see 'skep net --help'`)
    const query = network === undefined ? '' : `?network=${encodeURIComponent(network)}`
    const path = `/skep/v1/network/diff${query}`
    const diff = (await new DaemonClient(values.host).json('GET', path)) as NetworkDiffResponse
    console.log(format === 'json' ? JSON.stringify(diff, undefined, 2) : diffText(diff))
    return diff.problem === '' && diff.differences.length === 0 ? 0 : 1
  },
}
