import { commandLine, type Argv } from '../text/shell.js'

/**
 * Adds `--context` or `-H` to the commands in remedies, so that they reach the reader's swarm. skepd writes most
 * remedies, and cannot know these flags. It cannot mark the commands either, because Docker's clients show the same
 * texts. So this file recognises commands by their words.
 */

/** The flags with which `docker` and `skep` reach a swarm. They are empty if none are needed. */
export type TargetFlags = Readonly<Record<'docker' | 'skep', Argv>>

/** The commands that act on the swarm. Those for one host, such as `docker volume rm`, run on that host. */
const swarmCommands = {
  docker:
    'service|stack|node|secret|config|events|exec|cp|swarm (?:ca|init|update|unlock|join-token)|volume (?:create|update)|network create --driver',
  // In a sentence, `user grant` and `user add` are for an administrator, who has another context than the reader.
  skep: 'audit|backup|build|cp|deploy|doctor|down|drain|exec|explain|(?<=^ *skep )user grant|history|host|http|images|keys|kill|label|logs|ls|notify|port|prune|ps|pull|rebalance|restart|rm|rollback|run|scale|start|stats|status|stop|swarm|ui|up|usage|user (?:ls|rm)|volume',
}
/** A command fills a line, or follows a quote, a colon or a shell's operator. `skep deploy: …` begins an error. */
const start = /(?<=^(?![a-z -]+: ) *|(?:^|[ \t(])['"`“]|[:;&|] |\$\()/.source
/** Matches a command that already has `--context` or `-H`, or that the remedy says to run on a certain host. */
const namesTarget = /[^'"`”]{0,200}(?: --context | -H |['"`”] (?:there|on)\b)/.source
const program = Object.entries(swarmCommands).map(([name, words]) => `${name}(?= (?:${words})\\b)`)
const suggestedProgram = new RegExp(
  `(?=docker |skep )${start}(?:${program.join('|')})(?!${namesTarget})`,
  'g',
)
/** In a plan or a history, the user's own value follows one of these fields. */
const userValue =
  /\b(?:command|entrypoint|test|environment|labels)(?:\[.{0,200}\])?: (?=[+-] |.{0,200} -> )|$/

/** Adds the flags to each command in one line of text. */
export function aimed(line: string, flags: TargetFlags): string {
  const remedyEnd = line.search(userValue)
  return line.replace(suggestedProgram, (name, at: number) =>
    at > remedyEnd ? name : commandLine([name, ...flags[name === 'skep' ? name : 'docker']]),
  )
}
