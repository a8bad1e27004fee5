// Chooses a command's daemon (its "target") once, before the command runs. The command and the processes that it starts
// then use the same swarm, even if the user runs `docker context use` meanwhile. Where necessary, this file also adds
// `--context` or `-H` to the commands that the output suggests, so that they reach that swarm too.
import { parseArgs } from 'node:util'
import { Option, type CommandUnknownOpts, type OptionValues } from 'commander'
import type { DaemonEndpoint } from '../client/connection.js'
import { readContextHosts, type ProcessVariables } from '../client/contexts.js'
import { DaemonClient } from '../client/daemon-client.js'
import { chooseContext, findEndpoint, hasSkepd, needsFlags } from '../client/endpoint.js'
import { insertTargetFlags, type TargetFlags } from '../model/problems/aimed-commands.js'
import { onlyReads } from './changes.js'
import { nonEmpty } from './flags.js'
import { fullName } from './help.js'
import { editOutput } from './output.js'

export interface TargetOptions {
  readonly host?: string | undefined
  readonly context?: string | undefined
}

/** The daemon that the flags, the variables and Docker's contexts lead to. */
export interface Target {
  /** For people, such as `prod (ssh://admin@203.0.113.1)`. */
  readonly name: string
  /** The Docker context, or undefined if a URL or a local socket names the daemon. */
  readonly context: string | undefined
  /** The daemon's own address. `endpoint.url` differs after an SSH endpoint has switched to another manager. */
  readonly url: string
  readonly endpoint: DaemonEndpoint
  /** The environment of this process, with DOCKER_HOST and DOCKER_CONTEXT set to this choice. */
  readonly variables: ProcessVariables
}

/** @throws {Error} as `findEndpoint`. */
export function findTarget({ host, context }: TargetOptions): Target {
  const variables = { ...process.env }
  if (host !== undefined) variables['DOCKER_HOST'] = host
  if (context !== undefined) {
    delete variables['DOCKER_HOST']
    variables['DOCKER_CONTEXT'] = context
  }
  const chosen = chooseContext(variables)
  variables['DOCKER_CONTEXT'] = chosen ?? 'default'
  const endpoint = findEndpoint(variables)
  const url = chosen === undefined ? endpoint.url : readContextHosts(chosen, variables).url
  const name = chosen === undefined ? url : `${chosen} (${url})`
  return { name, context: chosen, url, endpoint, variables }
}

let target: Target | undefined

/** Returns the daemon of this command. @throws {TypeError} if the command lacks `hostOption`. */
export function getTarget(): Target {
  if (target === undefined) throw new TypeError('the command has not chosen its daemon')
  return target
}

/** Returns a client for the daemon of this command. */
export function connect(): DaemonClient {
  const advice =
    'To reach a swarm, name its Docker context with --context, or set one up with `skep host add`'
  return new DaemonClient(getTarget().endpoint, knowsSwarm() ? undefined : advice)
}

/** Whether the user has named a swarm, or this machine runs skepd. */
export function knowsSwarm(): boolean {
  const { context, variables } = getTarget()
  return context !== undefined || Boolean(variables['DOCKER_HOST']) || hasSkepd(variables)
}

/** If a command has `--host`, adds `--context`, and chooses the command's daemon before it runs. */
export function addTargetChoice(command: CommandUnknownOpts): void {
  const hasFlag = ({ options }: CommandUnknownOpts, flag: string) => options.some(({ long }) => long === flag)
  if (!hasFlag(command, '--host') || hasFlag(command, '--context')) return
  command.addOption(
    new Option('--context <NAME>', 'The Docker context of the swarm').argParser(nonEmpty).conflicts('host'),
  )
  // The hook of a parent also runs for its subcommands.
  if (command.parent && hasFlag(command.parent, '--host')) return
  command.hook('preAction', (_, running) => {
    // This command calls `useTarget` itself, because its swarm may not exist yet.
    if (fullName(running) === 'skep host add') return
    const options: OptionValues & TargetOptions = running.optsWithGlobals()
    const { name } = useTarget(options)
    // Do not print the swarm's name to a script, which expects only its command's output, as with `docker exec`.
    const isScript = running.name() === 'exec' && !process.stderr.isTTY
    if (options['dryRun'] !== true && !onlyReads(running) && !isScript) printSwarmName(name)
  })
}

/** Sets the daemon that this command uses. @throws {Error} as `findEndpoint`. */
export function useTarget(options: TargetOptions & { readonly format?: string }): Target {
  const hasFlag = options.host !== undefined || options.context !== undefined
  const needs = hasFlag ? { docker: true, skep: true } : needsFlags(process.env)
  target = findTarget(options)
  const { context, url, endpoint } = target
  const flags = context === undefined ? ['-H', url] : ['--context', context]
  currentFlags = () => {
    const skep = needs.skep ? flags : []
    // Unlike `skep`, `docker` does not switch to another manager by itself.
    if (endpoint.url !== url) return { docker: ['-H', endpoint.url], skep }
    return { docker: needs.docker ? flags : [], skep }
  }
  addTargetFlagsToOutput(options.format)
  return target
}

/** Like `useTarget`, for a context that this command is going to create. */
export function useNewContext(name: string, format: string): void {
  currentFlags = () => ({ docker: ['--context', name], skep: ['--context', name] })
  addTargetFlagsToOutput(format)
}

/**
 * Like `useTarget`, for a command line that is invalid or incomplete, as during shell completion. Returns false if it
 * leads to no daemon.
 */
export function tryUseTarget(args: readonly string[]): boolean {
  const options = { host: { type: 'string', short: 'H' }, context: { type: 'string' } } as const
  const { values } = parseArgs({ args: [...args], options, strict: false })
  try {
    useTarget({ host: values.host?.toString(), context: values.context?.toString() })
    return true
  } catch {
    useNewContext('NAME', 'text')
    return false
  }
}

export const printSwarmName = (name: string): void => console.error(`Swarm: ${name}`)

let currentFlags = (): TargetFlags => ({ docker: [], skep: [] })

/** Returns the flags that a `docker` or `skep` command in the user's shell needs to reach this command's swarm. */
export const targetFlags = (): TargetFlags => currentFlags()

let leadingFlags: readonly string[] = []

/**
 * Adds flags such as `-p staging` to the commands that the output suggests. Without them, those would act on another
 * project.
 */
export function repeatInRemedies(flags: readonly string[]): void {
  leadingFlags = flags
}

/** Adds `targetFlags` to the commands in a text. */
export function addTargetFlags(text: string): string {
  const { docker, skep } = targetFlags()
  return text.replace(/.+/g, (line) => insertTargetFlags(line, { docker, skep: [...skep, ...leadingFlags] }))
}

/** Applies `addTargetFlags` to all output, except for JSON. */
function addTargetFlagsToOutput(format: string | undefined): void {
  const streams = format === 'json' ? [process.stderr] : [process.stderr, process.stdout]
  for (const stream of streams) editOutput(stream, addTargetFlags)
}
