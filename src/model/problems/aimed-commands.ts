// Adds `--context` or `-H` to the commands that a message suggests (its remedies), so that a pasted command reaches the
// user's swarm. For example, `skep logs web` becomes `skep --context prod logs web`. skepd writes most remedies, and
// cannot know these flags.
import { findCommands } from '../text/command-marks.js'
import { commandLine, type Argv } from '../text/shell.js'

/** The flags with which `docker` and `skep` reach a swarm. They are empty if none are needed. */
export type TargetFlags = Readonly<Record<'docker' | 'skep', Argv>>

/** The subcommands that act on the swarm. The others, such as `docker login` or `skep migrate`, act on one machine. */
const swarmCommands = {
  docker:
    'service|stack|node|secret|config|events|exec|cp|swarm (?:ca|init|update|unlock|join-token)|volume (?:create|update)|network create --driver',
  // `user add` is left out. It is for an administrator, whose context differs from the reader's.
  skep: 'audit|backup|build|ci|cp|crashes|deploy|doctor|down|drain|env|exec|explain|history|host|http|images|keys|kill|label|logs|ls|notify|operation|port|prune|ps|pull|rebalance|restart|rm|rollback|run|scale|start|stats|status|stop|swarm|ui|up|usage|user (?:grant|ls|rm)|volume',
}
const program = Object.entries(swarmCommands).map(([name, words]) => `${name}(?= (?:${words})\\b)`)
/** Matches such a program at the start or after a shell operator. It also matches quoted arguments, to skip them. */
const programOrArgument = new RegExp(String.raw`'[^']*'|\\'|(?<=^|[;&|] |\$\()(${program.join('|')})`, 'g')

/** Adds the flags to a command line, unless it names its swarm already. */
export function aimCommand(command: string, flags: TargetFlags): string {
  if (/ (--context|-H) /.test(command)) return command
  return command.replace(programOrArgument, (text, name?: keyof TargetFlags) =>
    name === undefined ? text : commandLine([name, ...flags[name]]),
  )
}

/** Adds the flags to each marked command in one line of text. */
export function insertTargetFlags(line: string, flags: TargetFlags): string {
  let text = ''
  let copied = 0
  for (const { start, end, isVerbatim } of findCommands(line)) {
    if (isVerbatim) continue
    text += line.slice(copied, start) + aimCommand(line.slice(start, end), flags)
    copied = end
  }
  return text + line.slice(copied)
}
