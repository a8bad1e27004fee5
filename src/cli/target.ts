import { parseArgs } from 'node:util'
import { Option, type CommandUnknownOpts, type OptionValues } from 'commander'
import { readContextHosts } from '../client/contexts.js'
import { chosenContext, findEndpoint, needsFlags } from '../client/endpoint.js'
import { aimed, type TargetFlags } from '../model/problems/aimed-commands.js'
import { nonEmpty } from './flags.js'
import { fullName } from './help.js'
import { editOutput } from './output.js'

/** Keeps a command, the programs that it starts, and its advice on one swarm. */

export interface TargetOptions {
  readonly host?: string | undefined
  readonly context?: string | undefined
}

/** The read-only commands, by their last word. All other commands print which swarm they act on. */
const readers = /^(audit|doctor|explain|file|history|images|logs|ls|port|ps|stats|usage|ui)$/

function onlyReads(name: string, { acknowledge, rm }: OptionValues, args: readonly string[]): boolean {
  if (name === 'status') return acknowledge === undefined
  if (name === 'label') return [rm, args].flat().length === 0
  if (name === 'grant') return [rm, args.slice(1)].flat().length === 0
  // A script gets only the output of its own command, as with `docker exec`.
  return name === 'exec' ? !process.stderr.isTTY : readers.test(name)
}

let currentFlags = (): TargetFlags => ({ docker: [], skep: [] })

/** Returns the flags that lead to this command's swarm from the user's shell. */
export const targetFlags = (): TargetFlags => currentFlags()

let leadingFlags: readonly string[] = []

/** Repeats flags such as `-p staging` in advice, which would otherwise act on another project. */
export function repeatInAdvice(flags: readonly string[]): void {
  leadingFlags = flags
}

/** Adds `targetFlags` to the commands in a text. */
export function aimedText(text: string): string {
  const { docker, skep } = targetFlags()
  return text.replace(/.+/g, (line) => aimed(line, { docker, skep: [...skep, ...leadingFlags] }))
}

/** If a command has `--host`, gives it `--context`, and lets it choose its swarm before it runs. */
export function addTargetChoice(command: CommandUnknownOpts): void {
  const has = (flag: string) => command.options.some(({ long }) => long === flag)
  if (!has('--host') || has('--context')) return
  command.addOption(
    new Option('--context <NAME>', 'The Docker context of the swarm').argParser(nonEmpty).conflicts('host'),
  )
  command.hook('preAction', (_, running) => {
    // Its swarm may not exist yet.
    if (fullName(running) === 'skep host add') return
    const options: OptionValues & TargetOptions = running.optsWithGlobals()
    const name = useTarget(options)
    if (options['dryRun'] !== true && !onlyReads(running.name(), options, running.args)) nameSwarm(name)
  })
}

export const nameSwarm = (name: string): void => console.error(`Swarm: ${name}`)

/**
 * Chooses the swarm for the rest of this process, so that a `docker context use` meanwhile changes nothing.
 * @returns its name for people.
 * @throws {Error} as `findEndpoint`.
 */
export function useTarget({ host, context, format }: TargetOptions & { readonly format?: string }): string {
  const needs = (host ?? context) === undefined ? needsFlags(process.env) : { docker: true, skep: true }
  if (context !== undefined) {
    delete process.env['DOCKER_HOST']
    process.env['DOCKER_CONTEXT'] = context
  }
  const name = chosenContext(host, process.env)
  process.env['DOCKER_CONTEXT'] = name ?? 'default'
  const endpoint = findEndpoint(host, process.env)
  const url = name === undefined ? endpoint.url : readContextHosts(name, process.env).url
  const flags = name === undefined ? ['-H', url] : ['--context', name]
  currentFlags = () => ({
    // `docker` does not turn to another manager by itself.
    docker: endpoint.url !== url ? ['-H', endpoint.url] : needs.docker ? flags : [],
    skep: needs.skep ? flags : [],
  })
  aimOutput(format)
  return name === undefined ? url : `${name} (${url})`
}

/** Like `useTarget`, for a context that this command is going to create. */
export function useNewContext(name: string, format: string): void {
  currentFlags = () => ({ docker: ['--context', name], skep: ['--context', name] })
  aimOutput(format)
}

/** Like `useTarget`, for a command line that is wrong or unfinished. Returns false if it leads to no swarm. */
export function useTargetOf(args: readonly string[]): boolean {
  const options = { host: { type: 'string', short: 'H' }, context: { type: 'string' } } as const
  const { values } = parseArgs({ args: [...args], options, strict: false })
  const [host, context] = [values.host, values.context].map((value) => value?.toString())
  try {
    useTarget({ host, context })
    if (host !== undefined) process.env['DOCKER_HOST'] = host
    return true
  } catch {
    useNewContext('NAME', 'text')
    return false
  }
}

/** JSON stays as it is, and so do the lines of containers' logs, which follow a `|`. */
function aimOutput(format: string | undefined): void {
  const streams = format === 'json' ? [process.stderr] : [process.stderr, process.stdout]
  for (const stream of streams)
    editOutput(stream, (text) => text.replace(/^(?! *(\S+ +)?\| ).+/gm, aimedText))
}
