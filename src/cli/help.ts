import { Help, type Argument, type CommandUnknownOpts, type HelpConfiguration, type Option } from 'commander'
import { getTerminalWidth } from './output.js'
import { wrapLine } from './wrap.js'

const widestHelp = 120
const narrowestDescription = 20

const getHelpWidth = () => Math.min(widestHelp, getTerminalWidth(process.stdout) ?? widestHelp)

/** Formats commander's help like that of Docker's CLI. Shell completion and the man page use its terms, too. */
export const helpStyle: HelpConfiguration = {
  get helpWidth() {
    return getHelpWidth()
  },
  minWidthToWrap: narrowestDescription,
  formatItem(term, termWidth, description, helper) {
    const { helpWidth = widestHelp } = helper
    // Commander puts two spaces before the term, and two after it.
    if (helpWidth - termWidth - 4 >= narrowestDescription)
      return Help.prototype.formatItem.call(helper, term, termWidth, description, helper)
    const indent = ' '.repeat(8)
    const rows = wrapLine(description, helpWidth - indent.length, '')
    return [`  ${term}`, ...rows.map((row) => indent + row)].join('\n')
  },
  boxWrap(text, width) {
    // Descriptions are wrapped in the source code. If a line does not fit, join them before wrapping, or it would leave
    // a short row.
    const isTooWide = text.split('\n').some((line) => line.length > width)
    const joined = isTooWide ? text.replace(/(?<=.{81})\n(?=\S)/g, ' ') : text
    const rows = joined.split('\n').flatMap((line) => wrapLine(line, width, ''))
    return rows.join('\n')
  },
  showGlobalOptions: true,
  // `skep volume ls` accepts the options of `skep volume`, but no command accepts those of `skep`.
  visibleGlobalOptions: ({ parent }) => (parent?.parent ? [...parent.options] : []),
  commandUsage: (command) => {
    const required = command.options.filter(({ mandatory }) => mandatory).map(optionTerm)
    const operands = command.commands.length > 0 ? ['COMMAND'] : command.registeredArguments.map(argumentTerm)
    const words = [...operands, ...required.map((term) => term.replace(/^-\w, /, ''))]
    // After `COMMAND...`, all words belong to that command, so the options must come first.
    const isWrapper = operands.at(-1)?.includes('COMMAND...') === true
    return [fullName(command), ...(isWrapper ? ['[OPTIONS]', ...words] : [...words, '[OPTIONS]'])].join(' ')
  },
  subcommandTerm: (command) => command.name(),
  optionTerm,
  styleOptionTerm: (term) => (term.startsWith('--') ? `    ${term}` : term),
  optionDescription: ({ description, required, defaultValue, defaultValueDescription }) => {
    const shown = defaultValueDescription ?? String(defaultValue ?? '')
    return required && shown !== '' ? `${description} (default: ${shown})` : description
  },
}

/** The commands of the short help. Their summaries are here, because loading these commands takes most of its time. */
const firstCommands = Object.entries({
  'Every day:': {
    deploy: 'Deploy a Compose file, and wait until it runs',
    status: 'Say whether anybody has to act, and what to do',
    ps: 'List the replicas of services, with node, state and ports',
    logs: 'Print the logs of services or of a stack',
    exec: 'Run a command in a container of a service, on any node',
    restart: 'Replace the containers of services, in turn',
    history: 'List the specs of a service or the deployments of a stack',
    rollback: 'Return a stack to its last working deployment',
    ui: 'Open the dashboard in your browser',
  },
  'Set up:': {
    host: 'Add, upgrade and remove hosts, over SSH',
    http: 'Serve the services with the label skep.http over HTTPS',
    backup: 'Back up the swarm and its volumes',
  },
})

export const firstSummaries: ReadonlyMap<string, string> = new Map(
  firstCommands.flatMap(([, summaries]) => Object.entries(summaries)),
)

/** Formats `skep --help`, which must fit a screen of 80 by 24. */
export function shortHelp(program: CommandUnknownOpts): string {
  const buildRows = (name: string) =>
    program.commands
      .filter((command) => command.name() === name)
      .map((command) => `  ${name.padEnd(10)}${command.summary()}`)
  return [
    'Usage: skep COMMAND [OPTIONS]',
    ...firstCommands.flatMap(([heading, summaries]) => [
      '',
      heading,
      ...Object.keys(summaries).flatMap(buildRows),
    ]),
    '',
    "Compose's commands and flags work too, such as up, down, run, -f and -p.",
    "Run 'skep help --all' for all commands.",
  ].join('\n')
}

/** Returns the words that run a command, such as `skep volume ls`. */
export function fullName(command: CommandUnknownOpts): string {
  return command.parent === null ? command.name() : `${fullName(command.parent)} ${command.name()}`
}

/** Returns what an argument accepts, such as `SERVICE|STACK` or `on|off`. */
export function argumentValues(argument: Argument): string {
  return argument.argChoices?.join('|') ?? argument.name()
}

function argumentTerm(argument: Argument): string {
  const term = `${argumentValues(argument)}${argument.variadic ? '...' : ''}`
  return argument.required ? term : `[${term}]`
}

function optionTerm({ flags }: Option): string {
  return flags.replace(/[<>]/g, '')
}
