#!/usr/bin/env node
import { basename } from 'node:path'
import { packageVersion } from '../env/package-version.js'
import { stackTrace } from '../env/stack-trace.js'
import { errorText } from '../model/errors.js'
import { answerShell, completionCommand } from './completion/command.js'
import type { Command } from './command.js'
import { metadataCommand, pluginMetadata, readPluginCall } from './docker-plugin.js'

/** By name, in the order of the help. Loaded on first use, to keep a witness small. */
const commands = new Map<string, () => Promise<Command>>([
  ['backup', async () => (await import('./recovery/backup.js')).backupCommand],
  ['completion', () => Promise.resolve(completionCommand)],
  ['deploy', async () => (await import('./deploy/command.js')).deployCommand],
  ['doctor', async () => (await import('./doctor/command.js')).doctorCommand],
  ['explain', async () => (await import('./explain/command.js')).explainCommand],
  ['history', async () => (await import('./history/command.js')).historyCommand],
  ['label', async () => (await import('./label/command.js')).labelCommand],
  ['net', async () => (await import('./net/command.js')).netCommand],
  ['drain', async () => (await import('./drain/command.js')).drainCommand],
  ['rebalance', async () => (await import('./rebalance/command.js')).rebalanceCommand],
  ['recover', async () => (await import('./recovery/recover.js')).recoverCommand],
  ['restore', async () => (await import('./recovery/restore.js')).restoreCommand],
  ['sim', async () => (await import('./sim/command.js')).simCommand],
  ['socket', async () => (await import('./socket/command.js')).socketCommand],
  ['status', async () => (await import('./status/command.js')).statusCommand],
  ['ui', async () => (await import('./ui/command.js')).uiCommand],
  ['volume', async () => (await import('./volume/command.js')).volumeCommand],
  ['witness', async () => (await import('./witness/command.js')).witnessCommand],
])

function allCommands(): Promise<readonly Command[]> {
  return Promise.all([...commands.values()].map((load) => load()))
}

async function usage(): Promise<string> {
  return [
    'Usage: skep COMMAND [OPTIONS]',
    '',
    "Does what Docker's CLI has no command for. Use `docker` for everything else.",
    '',
    'Commands:',
    ...(await allCommands()).map(({ name, summary }) => `  ${name.padEnd(12)}${summary}`),
    '',
    'Run `skep COMMAND --help` for more.',
  ].join('\n')
}

/** `skep help [COMMAND...]` */
async function printHelp(names: readonly string[]): Promise<number> {
  const texts: string[] = []
  for (const name of names) {
    const load = commands.get(name)
    if (load === undefined) return refuse(name)
    texts.push((await load()).usage)
  }
  console.log(texts.length === 0 ? await usage() : texts.join('\n\n'))
  return 0
}

function refuse(name: string): number {
  console.error(`skep: '${name}' is not a skep command. See 'skep --help'`)
  return 1
}

async function main(args: readonly string[]): Promise<number> {
  const [name, ...rest] = args
  if (name === undefined || name === '--help' || name === '-h') {
    console.log(await usage())
    return name === undefined ? 1 : 0
  }
  if (name === '--version') {
    console.log(`skep version ${packageVersion()}`)
    return 0
  }
  if (name === 'help') return printHelp(rest)
  if (name === '__complete') {
    await answerShell(rest, await allCommands())
    // A request to a slow daemon may still be open, and the shell waits for this process.
    process.exit(0)
  }
  const load = commands.get(name)
  if (load === undefined) return refuse(name)
  try {
    const command = await load()
    if (!rest.includes('--help') && !rest.includes('-h')) return await command.run(rest)
    console.log(command.usage)
    return 0
  } catch (error) {
    const isBug = [TypeError, ReferenceError, RangeError].some((type) => error instanceof type)
    console.error(`skep ${name}: ${isBug ? stackTrace(error) : errorText(error)}`)
    return 1
  }
}

/** As `docker skep …`, when docker runs this program under the name of a plugin. */
function mainOfPlugin(args: readonly string[]): Promise<number> {
  if (args[0] === metadataCommand) {
    console.log(pluginMetadata(packageVersion()))
    return Promise.resolve(0)
  }
  const call = readPluginCall(args)
  Object.assign(process.env, call.environment)
  return main(call.args)
}

// Without a handler, SIGUSR1 makes Node.js open its debugger on a port that every local user can reach.
process.on('SIGUSR1', () => undefined)
process.on('uncaughtException', (error) => {
  console.error(stackTrace(error))
  process.exit(1)
})
const [, program = '', ...args] = process.argv
process.exitCode = await (basename(program) === 'docker-skep' ? mainOfPlugin(args) : main(args))
