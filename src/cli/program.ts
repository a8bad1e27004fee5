// Builds the `skep` command from its subcommands. Each subcommand is imported only when it is needed, to keep the start
// fast. Optional features (`src/features`) add further ones.
import { Command, type CommandUnknownOpts } from 'commander'
import { packageVersion } from '../env/package-version.js'
import { addProjectFlags } from './compose/flags.js'
import type { CliFeature } from './feature.js'
import { nonEmpty, refuseFlagsAsValues } from './flags.js'
import { firstSummaries, fullName, helpStyle, shortHelp } from './help.js'
import { splitLine } from './split-line.js'
import { addTargetChoice } from './target.js'

/** The built-in subcommands, by name. */
const loaders = new Map<string, (features: readonly CliFeature[]) => Promise<CommandUnknownOpts>>([
  ['audit', async () => (await import('./users/audit.js')).auditCommand],
  ['build', async () => (await import('./project/images.js')).buildCommand],
  ['completion', async () => (await import('./completion/command.js')).completionCommand],
  ['config', async () => (await import('./project/config.js')).configCommand],
  ['cp', async () => (await import('./exec/cp.js')).cpCommand],
  ['crashes', async () => (await import('./crashes/command.js')).crashesCommand],
  ['deploy', async () => (await import('./deploy/command.js')).deployCommand],
  ['doctor', async () => (await import('./doctor/command.js')).doctorCommand],
  ['down', async () => (await import('./lifecycle/down.js')).downCommand],
  ['drain', async () => (await import('./drain/command.js')).drainCommand],
  ['exec', async () => (await import('./exec/command.js')).execCommand],
  ['explain', async () => (await import('./explain/command.js')).explainCommand],
  ['history', async () => (await import('./history/command.js')).historyCommand],
  ['host', async (features) => (await import('./host/command.js')).newHostCommand(features)],
  ['images', async () => (await import('./ps/views.js')).imagesCommand],
  ['keys', async () => (await import('./keys/command.js')).keysCommand],
  ['kill', async () => (await import('./lifecycle/kill.js')).killCommand],
  ['label', async () => (await import('./label/command.js')).labelCommand],
  ['logs', async () => (await import('./logs/command.js')).logsCommand],
  ['ls', async () => (await import('./project/ls.js')).lsCommand],
  ['migrate', async () => (await import('./migrate/command.js')).migrateCommand],
  ['operation', async () => (await import('./operations/command.js')).operationCommand],
  ['port', async () => (await import('./ps/views.js')).portCommand],
  ['prune', async () => (await import('./prune/command.js')).pruneCommand],
  ['ps', async () => (await import('./ps/command.js')).psCommand],
  ['pull', async () => (await import('./project/images.js')).pullCommand],
  ['rebalance', async () => (await import('./rebalance/command.js')).rebalanceCommand],
  ['restart', async () => (await import('./lifecycle/operate.js')).restartCommand],
  ['rm', async () => (await import('./lifecycle/down.js')).rmCommand],
  ['rollback', async () => (await import('./history/rollback.js')).rollbackCommand],
  ['run', async () => (await import('./run/command.js')).runCommand],
  ['scale', async () => (await import('./lifecycle/scale.js')).scaleCommand],
  ['sim', async (features) => (await import('./sim/command.js')).newSimCommand(features)],
  ['socket', async () => (await import('./socket/command.js')).socketCommand],
  ['start', async () => (await import('./lifecycle/operate.js')).startCommand],
  ['stats', async () => (await import('./ps/views.js')).statsCommand],
  ['status', async () => (await import('./status/command.js')).statusCommand],
  ['stop', async () => (await import('./lifecycle/operate.js')).stopCommand],
  ['swarm', async () => (await import('./swarm/command.js')).swarmCommand],
  ['ui', async () => (await import('./ui/command.js')).uiCommand],
  ['up', async () => (await import('./lifecycle/up.js')).upCommand],
  ['user', async () => (await import('./users/user.js')).userCommand],
  ['version', async () => (await import('./project/version.js')).versionCommand],
  ['volume', async () => (await import('./volume/command.js')).volumeCommand],
  ['witness', async () => (await import('./witness/command.js')).witnessCommand],
])

/** The groups of `skep help --all`. All other commands follow them. */
const helpGroups = Object.entries({
  'Run applications:': [
    'deploy',
    'status',
    'ps',
    'logs',
    'exec',
    'run',
    'cp',
    'history',
    'rollback',
    'env',
    'http',
  ],
  'As in Compose:': ['up', 'pull', 'build', 'config', 'ls', 'version'],
  'Stop, start and remove them:': ['restart', 'stop', 'start', 'scale', 'kill', 'rm', 'down'],
  'Keep data:': ['volume', 'backup', 'operation', 'swarm'],
  'Watch, and find faults:': [
    'ui',
    'usage',
    'stats',
    'port',
    'images',
    'notify',
    'crashes',
    'explain',
    'doctor',
  ],
  'Look after hosts:': ['host', 'drain', 'rebalance', 'prune'],
  'Control access:': ['user', 'ci', 'audit', 'keys'],
})
const lastGroup = 'Set up once, and test:'

/** Returns the loaders of all subcommands, in the order of the help. A command comes before its own subcommands. */
function listLoaders(features: readonly CliFeature[]): typeof loaders {
  const added = features.flatMap(({ commands = {} }) => Object.entries(commands))
  const order = helpGroups.flatMap(([, names]) => names)
  const rank = (name: string) => (order.includes(name) ? order.indexOf(name) : order.length)
  // A feature's command replaces a built-in one of the same name.
  const unique = new Map([...loaders, ...added])
  return new Map([...unique].sort(([a], [b]) => rank(a) - rank(b) || (a < b ? -1 : 1)))
}

/** Returns the command that a line names, and the number of words in its name. */
export function findCommand(program: CommandUnknownOpts, words: readonly string[]) {
  let command = program
  let depth = 0
  for (const word of words) {
    const subcommand = command.commands.find((candidate) =>
      [candidate.name(), ...candidate.aliases()].includes(word),
    )
    if (subcommand === undefined) break
    command = subcommand
    depth++
  }
  return { command, depth }
}

/** Turns `help volume move` into `volume move --help`, because commander's `help` ignores unknown and nested names. */
export function expandHelp(features: readonly CliFeature[], args: readonly string[]): readonly string[] {
  const [first, name, ...rest] = args
  if (first !== 'help' || name === undefined || name === 'help') return args
  if (name === '--all') return ['--help', name]
  return listLoaders(features).has(name) ? [name, ...rest, '--help'] : [name]
}

function createRoot(help: 'short' | 'whole'): CommandUnknownOpts {
  const program = addProjectFlags(new Command('skep'))
    .description('Runs Compose projects on a swarm, and looks after its hosts and data.')
    .version(`skep version ${packageVersion()}`, '--version', 'Print the version')
    .commandsGroup(lastGroup)
    .helpCommand('help [COMMAND]', 'Print the help of a command')
    .addHelpText('after', "\nRun 'skep COMMAND --help' for the options of a command.")
    .enablePositionalOptions()
  if (help === 'short') program.helpInformation = () => shortHelp(program)
  return program
}

/** Builds a `skep` command that can only print its version and its short help, and so loads no subcommand. */
export function createOverview(features: readonly CliFeature[]): CommandUnknownOpts {
  const program = createRoot('short')
  const known = listLoaders(features)
  for (const [name, summary] of firstSummaries) if (known.has(name)) program.command(name).summary(summary)
  return configure(program)
}

/**
 * Builds the `skep` command. After a usage error, `--help` or `--version`, parsing throws a `CommanderError` with the
 * exit code. A subcommand reports a non-zero exit code by setting `process.exitCode`.
 * @param args the command line. If it names a subcommand, only that one is loaded, which starts
 * faster and saves memory in the long-running `skep witness`.
 */
export async function loadProgram(
  features: readonly CliFeature[],
  ...args: readonly string[]
): Promise<CommandUnknownOpts> {
  const { own, passed, words } = splitLine(args)
  const [name = ''] = words
  const program = createRoot(args.includes('--all') ? 'whole' : 'short')

  const allLoaders = listLoaders(features)
  const isKnown = allLoaders.has(name)
  const chosen = [...allLoaders].filter(([path]) => !isKnown || path.split(' ')[0] === name)
  const loaded = await Promise.all(chosen.map(async ([path, load]) => [path, await load(features)] as const))
  for (const [path, command] of loaded) {
    const parent = program.commands.find((command) => path.startsWith(`${command.name()} `)) ?? program
    const [heading] = helpGroups.find(([, names]) => names.includes(path)) ?? []
    if (heading !== undefined) command.helpGroup(heading)
    command.summary(firstSummaries.get(path) ?? command.summary())
    // Commands are module-level objects, so an earlier call may already have added this one.
    if (!parent.commands.includes(command)) parent.addCommand(command)
  }

  // Load the table of Compose's other commands and flags only if the line has a word that Skep does not declare.
  const knowsAllWords =
    isKnown && declaresAll([program], own) && declaresAll(program.commands, [...passed, ...words])
  if (!knowsAllWords) {
    const { addComposeWords } = await import('./compose-words/apply.js')
    addComposeWords(program, name, args)
  }
  return configure(program)
}

/** Whether the commands declare each flag among `words`. */
function declaresAll(commands: readonly CommandUnknownOpts[], words: readonly string[]): boolean {
  const flags = commands.flatMap(({ options }) => options).flatMap(({ short, long }) => [short, long])
  return words.every((word) => !word.startsWith('-') || flags.includes(word))
}

/** Sets the style of help and errors for a command and all commands below it. */
function configure(command: CommandUnknownOpts): CommandUnknownOpts {
  command.commands.forEach(configure)
  addTargetChoice(command)
  refuseFlagsAsValues(command.options)
  for (const argument of command.registeredArguments)
    if (argument.required && argument.parseArg === undefined) argument.argParser(nonEmpty)
  return command
    .helpOption('-h, --help', 'Print this help')
    .configureHelp(helpStyle)
    .configureOutput({ outputError: (text, write) => write(text.replace(/^error/, fullName(command))) })
    .exitOverride()
}
