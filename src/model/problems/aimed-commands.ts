import { commandLine, type Argv } from '../text/shell.js'

/**
 * Adds `--context` or `-H` to the commands that a message suggests (its remedies), so that a pasted command reaches the
 * user's swarm. For example, `skep logs web` becomes `skep --context prod logs web`.
 *
 * skepd writes most remedies, and cannot know these flags. It cannot mark the commands in its messages either, because
 * Docker's clients print the same messages. So this file recognises commands by their words.
 */

/** The flags with which `docker` and `skep` reach a swarm. They are empty if none are needed. */
export type TargetFlags = Readonly<Record<'docker' | 'skep', Argv>>

/**
 * The commands that act on the swarm. Commands for a single host, such as `docker volume rm`, get no flags, because the
 * user runs them on that host.
 */
const swarmCommands = {
  docker:
    'service|stack|node|secret|config|events|exec|cp|swarm (?:ca|init|update|unlock|join-token)|volume (?:create|update)|network create --driver',
  // `user add`, and `user grant` inside a sentence, get no flags. They are meant for an administrator, whose context
  // differs from the reader's.
  skep: 'audit|backup|build|cp|crashes|deploy|doctor|down|drain|exec|explain|(?<=^ *skep )user grant|history|host|http|images|keys|kill|label|logs|ls|notify|port|prune|ps|pull|rebalance|restart|rm|rollback|run|scale|start|stats|status|stop|swarm|ui|up|usage|user (?:ls|rm)|volume',
}
/**
 * Matches where a command can start: at the beginning of a line, or after a quote, a colon or a shell operator. A line
 * such as `skep deploy: …` is excluded, because it is an error message.
 */
const start = /(?<=^(?![a-z -]+: ) *|(?:^|[ \t(])['"`“]|[:;&|] |\$\()/.source
/** Matches a command that already has `--context` or `-H`, or that the remedy says to run on a certain host. */
const namesTarget = /[^'"`”]{0,200}(?: --context | -H |['"`”] (?:there|on)\b)/.source
const program = Object.entries(swarmCommands).map(([name, words]) => `${name}(?= (?:${words})\\b)`)
const suggestedProgram = new RegExp(
  `(?=docker |skep )${start}(?:${program.join('|')})(?!${namesTarget})`,
  'g',
)
/**
 * Matches where a line of a plan or a history begins to quote a value from the user's Compose file, or else the end of
 * the line. Commands after that point are the user's own, and must not be changed.
 */
const userValue =
  /\b(?:command|entrypoint|test|environment|labels)(?:\[.{0,200}\])?: (?=[+-] |.{0,200} -> )|$/

/** Adds the flags to each command in one line of text. */
export function insertTargetFlags(line: string, flags: TargetFlags): string {
  const remedyEnd = line.search(userValue)
  return line.replace(suggestedProgram, (name, at: number) =>
    at > remedyEnd ? name : commandLine([name, ...flags[name === 'skep' ? name : 'docker']]),
  )
}
