// Compose's flags that select a project, such as `-f` and `-p`. Every command loads this file, so it must not import
// the Compose loader, which would slow down their start.
import { Option, type Command } from 'commander'
import type { Argv } from '../../model/text/shell.js'
import { nonEmpty, collectRepeated } from '../flags.js'
import { targetFlags } from '../target.js'

/** The values of the flags that select the project. */

export interface ProjectFlags {
  readonly file?: readonly string[] | undefined
  readonly projectName?: string | undefined
  readonly envFile?: readonly string[] | undefined
  readonly profile?: readonly string[] | undefined
  readonly projectDirectory?: string | undefined
}

/** The project flags that this process was started with. `locateHere` reads them. */
export let projectFlags: ProjectFlags = {}

/** Merges `flags` into `projectFlags`. Lists are appended, and other values are replaced. */
export function chooseProject(flags: ProjectFlags): void {
  const joined = (key: 'file' | 'envFile' | 'profile') => [
    ...(projectFlags[key] ?? []),
    ...(flags[key] ?? []),
  ]
  projectFlags = {
    file: joined('file'),
    projectName: flags.projectName ?? projectFlags.projectName,
    envFile: joined('envFile'),
    profile: joined('profile'),
    projectDirectory: flags.projectDirectory ?? projectFlags.projectDirectory,
  }
}

/** The command line of this process: the flags before the command, and the words from the command on. */
let typed = { leading: [] as Argv, words: [] as Argv }

export function rememberLine(leading: Argv, words: Argv): void {
  typed = { leading, words }
}

/**
 * Returns the command line of this process with its project flags replaced by `flags`. Error messages suggest the
 * result to the user.
 */
export function buildCommand(flags: ProjectFlags): Argv {
  const [verb = '', ...rest] = typed.words
  // Only `deploy` and `up` take project flags after their name. In `run`, a `-f` may belong to the container's command.
  const args = verb === 'deploy' || verb === 'up' ? withoutProjectFlags(rest) : [...rest]
  // Drop the STACK of `skep deploy STACK`, because together with `-p` it would mean a service.
  const hasNameFlag = [...typed.leading, ...rest].some((word) => /^(-[dy]*p|--project-name)/.test(word))
  const stackAt = verb === 'deploy' && !hasNameFlag ? args.indexOf(projectFlags.projectName ?? '') : -1
  if (stackAt >= 0) args.splice(stackAt, 1)

  const command = ['skep', ...withoutProjectFlags(typed.leading)]
  const ownWords = verb === 'run' ? command : [...command, ...args]
  if (!ownWords.some((word) => /^(-H|--host|--context)/.test(word))) command.push(...targetFlags().skep)
  const { projectName = [], projectDirectory = [], file = [], envFile = [], profile = [] } = flags
  const values = {
    '-p': projectName,
    '--project-directory': projectDirectory,
    '-f': file,
    '--env-file': envFile,
    '--profile': profile,
  }
  for (const [flag, list] of Object.entries(values))
    for (const value of [list].flat()) command.push(flag, value)
  return [...command, verb, ...args]
}

function withoutProjectFlags(words: Argv): string[] {
  // Also match combined short flags such as `-df FILE`, where the project flag follows `-d` or `-y`.
  const pattern =
    /^(?:-([dy]*)[fcp](.*)|--(?:file|compose-file|env-file|profile|project-name|project-directory)(=.*)?)$/s
  const kept: string[] = []
  const rest = [...words]
  for (let word = rest.shift(); word !== undefined; word = rest.shift()) {
    const [flag, switches, shortValue, longValue] = pattern.exec(word) ?? []
    if (flag === undefined) kept.push(word)
    else if (!shortValue && !longValue) rest.shift()
    if (switches) kept.push(`-${switches}`)
  }
  return kept
}

/**
 * Adds the project flags to a command. Their values are stored in `projectFlags` before the command or one of its
 * subcommands runs.
 */
export function addProjectFlags<T extends Pick<Command, 'addOption' | 'hook'>>(command: T): T {
  const list = (flags: string, text: string) => new Option(flags, text).argParser(collectRepeated)
  const single = (flags: string, text: string) => new Option(flags, text).argParser(nonEmpty)
  const options = [
    list(
      '-f, --file <FILE>',
      'A Compose file, or - for standard input; several are merged (default: compose.yaml)',
    ),
    single('-p, --project-name <STACK>', 'The name of the stack (default: that of the Compose project)'),
    list('--env-file <FILE>', 'Variables for the Compose files (default: .env)'),
    list('--profile <NAME>', 'Also take the services of a profile'),
    single(
      '--project-directory <DIR>',
      'Where relative paths start (default: the directory of the first file)',
    ),
  ]
  for (const option of options) command.addOption(option)
  command.hook('preAction', (own) => chooseProject(own.opts()))
  return command
}
