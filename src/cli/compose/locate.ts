import { posix } from 'node:path'
import type { Environment } from '../../compose/keys/types.js'
import { standardNames, type ReadFile } from '../../compose/project.js'
import { readIfThere } from '../files.js'
import { projectFlags } from './flags.js'
import { createLookup, listStandardEnvFiles, parseEnvFiles, type EnvScope } from './env-file.js'
import type { Outline } from './outline.js'
import type { StoredVariable } from '../../model/stacks/variables.js'
import { ProjectReader } from './reader.js'
import { ComposeError } from '../../compose/positions.js'

const overrideNames = [
  'compose.override.yml',
  'compose.override.yaml',
  'docker-compose.override.yml',
  'docker-compose.override.yaml',
]

export class NoComposeFile extends ComposeError {}

/** The user's flags and environment. Relative paths are resolved against `workingDirectory`. */
export type ComposeInvocation = ProjectFiles & { readonly workingDirectory: string }

export type ProjectFiles = Omit<ProjectSource, 'name' | 'profiles' | 'stored' | 'outline'>

/**
 * Finds a project's files as Docker Compose does: first from the flags, then from `COMPOSE_FILE`, then by their default
 * names.
 * @throws {NoComposeFile}
 * @throws {ComposeError} if an env file is invalid.
 */
export function locateProject(invocation: ComposeInvocation): ProjectFiles {
  const { workingDirectory, environment: outer, readFile } = invocation
  const toAbsolute = (path: string) => posix.resolve(workingDirectory, path)
  const filesFromFlags = invocation.files.map(toAbsolute)
  const directory = invocation.directory === undefined ? undefined : toAbsolute(invocation.directory)

  let { envFiles } = invocation
  if (envFiles.length === 0) envFiles = splitList(outer['COMPOSE_ENV_FILES'], ',')
  envFiles = envFiles.map(toAbsolute)

  let start = workingDirectory
  if (directory !== undefined) start = directory
  else if (filesFromFlags[0] !== undefined) start = posix.dirname(filesFromFlags[0])

  // `COMPOSE_FILE` in this directory's `.env` may point to another directory. `loadProject` then reads the `.env` there
  // too.
  const firstEnvFiles = chooseEnvFiles(start, { ...invocation, envFiles })
  const environment = projectEnvironment(start, { ...invocation, envFiles })
  const filesFromEnv = splitList(environment['COMPOSE_FILE'], environment['COMPOSE_PATH_SEPARATOR'] || ':')
  const named = filesFromFlags.length > 0 ? filesFromFlags : filesFromEnv.map(toAbsolute)
  for (const file of named) {
    if (readFile(file) === undefined) throw new ComposeError(`cannot find ${file}`)
  }

  const files = named.length > 0 ? named : findStandardFiles(start, readFile)
  return {
    files,
    namesFiles: named.length > 0,
    envFiles,
    environment,
    shell: outer,
    firstEnvFiles,
    readFile,
    directory,
  }
}

/**
 * Finds the project that the command's flags, variables and working directory select.
 * @throws as `locateProject`.
 */
export function locateHere(variables: Environment = {}): ProjectSource {
  const { file: files = [], envFile: envFiles = [], profile: profiles = [], projectName: name } = projectFlags
  const source = locateProject({
    workingDirectory: process.cwd(),
    files,
    envFiles,
    directory: projectFlags.projectDirectory,
    environment: {
      ...(process.env as Environment),
      ...variables,
      ...(name && { COMPOSE_PROJECT_NAME: name }),
    },
    readFile: readIfThere,
  })
  return { ...source, profiles, ...(name !== undefined && { name }) }
}

/**
 * Loads the variables that choose the project from the env files, by default `.env` in `directory`. Those of the shell
 * take precedence. It skips invalid lines, so that they block no command such as `skep stop`.
 * @param needed further variables whose lines must be valid.
 */
export function projectEnvironment(
  directory: string,
  source: ProjectFiles,
  needed: readonly string[] = [],
): Environment {
  const { environment, readFile } = source
  const reader = new ProjectReader(readFile)
  const scope: EnvScope = {
    lookup: createLookup(environment),
    variables: new Map(),
    size: reader.size,
    onUnset: () => undefined,
    onInvalid(error, _key, line) {
      if (['COMPOSE_', ...needed].some((name) => line.includes(name))) throw error
    },
  }
  parseEnvFiles(chooseEnvFiles(directory, source), reader, scope)
  return { ...Object.fromEntries(scope.variables), ...environment }
}

export function chooseEnvFiles(directory: string, { envFiles, environment, readFile }: ProjectFiles) {
  const usesStandard = envFiles.length === 0 && !isTrue(environment['COMPOSE_DISABLE_ENV_FILE'])
  return usesStandard ? listStandardEnvFiles(directory, readFile) : envFiles
}

/** Splits a list-valued variable such as `COMPOSE_FILE` into its items. */
function splitList(value: string | undefined, separator: string): readonly string[] {
  return (value ?? '')
    .split(separator)
    .map((item) => item.trim())
    .filter((item) => item !== '')
}

/** Whether a boolean variable such as `COMPOSE_DISABLE_ENV_FILE` is true. */
export function isTrue(value: string | undefined): boolean {
  return /^(1|t|true|y)$/i.test(value ?? '')
}

/**
 * Searches `start` and its parent directories for a Compose file. Returns it, and its override file if there is one.
 */
function findStandardFiles(start: string, readFile: ReadFile): readonly string[] {
  const findFirst = (directory: string, names: readonly string[]) =>
    names.map((name) => posix.join(directory, name)).find((file) => readFile(file) !== undefined)

  for (let directory = start; ; directory = posix.dirname(directory)) {
    const main = findFirst(directory, standardNames)
    const override = findFirst(directory, overrideNames)
    if (main !== undefined) return override === undefined ? [main] : [main, override]
    if (directory === '/') {
      throw new NoComposeFile(`no ${standardNames.join(', ')} here or above; name a file with -f`)
    }
  }
}

export interface ProjectSource {
  /** Absolute paths of the Compose files. Later files override earlier ones. */
  readonly files: readonly string[]
  /** Whether a flag or `COMPOSE_FILE` has named the files. If not, they were found by their default names. */
  readonly namesFiles?: boolean
  /** Env files to read instead of the `.env` in the project's directory. */
  readonly envFiles: readonly string[]
  /** The base directory for relative paths. Default: the directory of the first file. */
  readonly directory?: string | undefined
  /** The project name. It overrides `COMPOSE_PROJECT_NAME` and the `name` in the files. */
  readonly name?: string
  /** The active profiles. If empty, `COMPOSE_PROFILES` applies. */
  readonly profiles: readonly string[]
  /** The keys of the services that the command names. Their profiles are active too. */
  readonly named?: readonly string[]
  /** The variables of the shell, and those of `firstEnvFiles`. */
  readonly environment: Environment
  /** Default: `environment`. */
  readonly shell?: Environment
  /** The env files that were read to find the Compose files. */
  readonly firstEnvFiles?: readonly string[]
  /** The stack's name, and its stored variables. */
  readonly stored?: { readonly stack: string; readonly variables: readonly StoredVariable[] }
  /** Set if the command needs only a part of the project. */
  readonly outline?: Outline | undefined
  readonly readFile: ReadFile
}
