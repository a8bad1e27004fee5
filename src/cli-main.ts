import { CommanderError, type OptionValues } from 'commander'
import { packageVersion } from './env/package-version.js'
import { stackTrace } from './env/stack-trace.js'
import * as featuresByName from './features/index.js'
import { badRequest, errorText, withoutRpcPrefix } from './model/errors.js'
import { givesOutcome } from './cli/changes.js'
import { rememberLine } from './cli/compose/flags.js'
import { isPlugin, metadataCommand, pluginMetadata, readPluginCall } from './cli/docker-plugin.js'
import { expectOutcome, printOutcome, setFailure } from './cli/outcome.js'
import { escapeOutput, handleOutputErrors } from './cli/output.js'
import { createOverview, expandHelp, findCommand, loadProgram } from './cli/program.js'
import { needsNoCommand, splitLine } from './cli/split-line.js'
import { addTargetFlags, repeatInRemedies, tryUseTarget } from './cli/target.js'

const features = Object.values(featuresByName)
let commandName = 'skep'

async function main(line: readonly string[]): Promise<void> {
  if (needsNoCommand(line)) return void createOverview(features).parse(line, { from: 'user' })
  const { own, passed, words } = splitLine(line)
  repeatInRemedies(own)
  rememberLine([...own, ...passed], words)
  const args = expandHelp(features, words)
  const [name = '', ...rest] = args
  commandName = `skep ${name}`
  const program = await loadProgram(
    features,
    ...(name === '__complete' ? rest.slice(0, 1) : [...own, ...passed, ...args]),
  )
  if (name === '__complete') {
    const { printCompletion } = await import('./cli/completion/complete.js')
    await printCompletion(program, rest, tryUseTarget(rest.slice(0, -1)))
    // Exits at once, because an open request to a slow daemon would keep the process alive and block the shell.
    process.exit(0)
  }
  const { command, depth } = findCommand(program, args)
  const isUnknown = command.commands.length > 0 && /^(?!help$)\w/.test(args[depth] ?? '')
  // The refusal of one of Compose's verbs advises another command.
  if (command.description() === '') tryUseTarget(line)
  let knowsFormat = false
  program.hook('preAction', (_, running) => {
    const { format }: OptionValues = running.optsWithGlobals()
    knowsFormat = format !== undefined
    if (format === 'json' && givesOutcome(running)) expectOutcome()
  })
  try {
    await program.parseAsync([...own, ...args.toSpliced(depth, 0, ...(isUnknown ? [] : passed))], {
      from: 'user',
    })
  } catch (error) {
    // Commander stops at the first mistake, so it may not have read `--format`.
    const isMisuse = !knowsFormat && error instanceof CommanderError && error.exitCode !== 0
    if (isMisuse && asksForJson(line) && givesOutcome(command)) expectOutcome()
    throw error
  }
}

function asksForJson(line: readonly string[]): boolean {
  return line.some((word, at) => word === '--format=json' || (word === '--format' && line[at + 1] === 'json'))
}

/** Prints why the command has failed. A bug gets its position in the source, but no stack trace. */
function report(error: unknown): void {
  process.exitCode = error instanceof CommanderError ? error.exitCode : 1
  // Commander has already printed its own errors.
  if (error instanceof CommanderError) {
    const lacksCommand = error.code === 'commander.help'
    return setFailure(badRequest(lacksCommand ? 'missing subcommand' : error.message.replace(/^error: /, '')))
  }
  const isBug = [TypeError, ReferenceError, RangeError].some((type) => error instanceof type)
  const [position] = (isBug && /\bsrc\/\S+\.ts:\d+/.exec(stackTrace(error))) || []
  const text = addTargetFlags(withoutRpcPrefix(errorText(error)))
  const message = position === undefined ? text : `${text} (a bug in Skep, at ${position})`
  console.error(`${commandName}: ${message}`)
  setFailure(error, message)
}

/** Entry point for `docker skep …`, where Docker runs this program as a CLI plugin. */
async function mainOfPlugin(args: readonly string[]): Promise<void> {
  if (args[0] === metadataCommand) return console.log(pluginMetadata(packageVersion()))
  const call = readPluginCall(args)
  Object.assign(process.env, call.environment)
  return main(call.args)
}

// A rejected promise that nobody awaits, and a stream's error that nobody listens for, arrive here too.
process.on('uncaughtException', (error) => {
  report(error)
  void printOutcome().then(() => process.exit(1))
})
escapeOutput()
handleOutputErrors()
const [, program = '', ...args] = process.argv
void (isPlugin(program) ? mainOfPlugin(args) : main(args)).catch(report).then(printOutcome)
