// Says which commands change something. Such a command names its swarm first, and gives its outcome as JSON.
import type { CommandUnknownOpts, OptionValues } from 'commander'
import { fullName } from './help.js'

/** The read-only commands, by their last word. */
const readers =
  /^(audit|completion|config|crashes|doctor|explain|export|file|history|images|logs|ls|port|ps|stats|usage|ui|version|watch)$/

/** The commands whose stdout is a stream: a container's own output, or one event on each line. */
const streams = ['skep exec', 'skep sim', 'skep witness']

/** Whether a command changes nothing, with the options and arguments that it has parsed. */
export function onlyReads(command: CommandUnknownOpts): boolean {
  const { acknowledge, rm = [] }: OptionValues = command.opts()
  const [name, args] = [command.name(), command.args]
  if (name === 'status') return acknowledge === undefined
  if (name === 'label') return [rm, args].flat().length === 0
  if (name === 'grant') return [rm, args.slice(1)].flat().length === 0
  return readers.test(name)
}

/** Whether `--format json` makes the command print one document, as `outcome.ts` describes. */
export function givesOutcome(command: CommandUnknownOpts): boolean {
  return !onlyReads(command) && !streams.includes(fullName(command))
}
