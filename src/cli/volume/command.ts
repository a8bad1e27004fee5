import type { ForgottenVolume, NodeVolumeList } from '../../routes/schema/local-volumes.js'
import type { Command } from '../command.js'
import { DaemonClient, hostFlag, hostHelp } from '../daemon-client.js'
import { parseCommand, parseFlags } from '../flags.js'
import { move } from './move.js'
import { listText } from './text.js'

const usage = `Usage: skep volume ls|move|forget [OPTIONS]

Manages the local volumes of all nodes. Run it on a manager.

  skep volume ls               Lists the volumes with node, size and users.
  skep volume move NAME NODE   Stops the volume's tasks, copies and verifies the files, and starts the tasks on NODE.
                               Their other volumes move too. The source keeps its copy. The move continues if this
                               command ends: run it again to watch.
  skep volume forget NAME      Lets tasks start on any node, without their data. Deletes no files. NAME can also be
                               the path of a bind mount.

Options:
      --from NODE          move: the source, if several nodes have the volume
      --replace            move: if NODE has files in this volume, keep them under another name
  -d, --detach             move: do not wait for the end
      --cancel             move: cancel the move of NAME, and start the tasks where they were
      --node NODE          forget: only this node's copy (default: those on unavailable nodes, or else all)
${hostHelp}
      --format text|json   Text for people, or the response of the API (default text)
  -h, --help               Print this help`

const actions = new Map([
  ['ls', list],
  ['list', list],
  ['move', move],
  ['forget', forget],
])

export const volumeCommand: Command = {
  name: 'volume',
  summary: 'List the volumes of all nodes, move one, or forget where one is',
  usage,
  run: (args) => {
    // Like other commands, this one accepts its common flags first.
    const at = args.findIndex(
      (word, index) => !word.startsWith('-') && !/^(-H|--host|--format)$/.test(args[index - 1] ?? ''),
    )
    const action = actions.get(args[at] ?? '')
    if (action === undefined) throw new Error("needs one of ls, move and forget: see 'skep volume --help'")
    return action(args.toSpliced(at, 1))
  },
}

async function list(args: readonly string[]): Promise<number> {
  const { values, format } = parseFlags(args, hostFlag)
  const response = (await new DaemonClient(values.host).json('GET', '/skep/v1/volumes')) as NodeVolumeList
  console.log(format === 'json' ? JSON.stringify(response, undefined, 2) : listText(response))
  for (const warning of response.warnings) console.error(`WARNING: the list may be incomplete: ${warning}`)
  return 0
}

async function forget(args: readonly string[]): Promise<number> {
  const flags = { ...hostFlag, node: { type: 'string', default: '' } } as const
  const { values, positionals, format } = parseCommand(args, flags, { least: 1, most: 1 })
  const [name = ''] = positionals
  const path = `/skep/v1/volumes/forget?${new URLSearchParams({ name, node: values.node }).toString()}`
  const response = (await new DaemonClient(values.host).json('POST', path)) as ForgottenVolume
  const nodes = response.forgotten.map(({ hostname }) => hostname).join(', ')
  const text = `Forgot ${name} on ${nodes}. Tasks can now start without this data. No files were deleted.`
  console.log(format === 'json' ? JSON.stringify(response, undefined, 2) : text)
  return 0
}
