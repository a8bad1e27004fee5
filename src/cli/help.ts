import type { Argument, CommandUnknownOpts, HelpConfiguration, Option } from 'commander'

/** Formats commander's help like that of Docker's CLI. Shell completion and the man page use its terms, too. */
export const helpStyle: HelpConfiguration = {
  helpWidth: 120,
  showGlobalOptions: true,
  // `skep volume ls` accepts the options of `skep volume`, but no command accepts those of `skep`.
  visibleGlobalOptions: ({ parent }) => (parent?.parent ? [...parent.options] : []),
  commandUsage: (command) => {
    const required = command.options.filter(({ mandatory }) => mandatory).map(optionTerm)
    const operands = command.commands.length > 0 ? ['COMMAND'] : command.registeredArguments.map(argumentTerm)
    const words = [...operands, ...required.map((term) => term.replace(/^-\w, /, ''))]
    // All words after the start of another program's command line belong to that program.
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
