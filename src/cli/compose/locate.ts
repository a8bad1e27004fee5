import { posix } from 'node:path'
import type { Environment } from '../../compose/model.js'
import { standardNames, type ReadFile } from '../../compose/project.js'
import { readIfThere } from '../files.js'
import { projectFlags } from './flags.js'
import { loadEnvironment, standardEnvFiles } from './env-file.js'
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

export type ProjectFiles = Omit<ProjectSource, 'name' | 'profiles'>

/**
 * Finds a project's files as Docker Compose does: first from the flags, then from `COMPOSE_FILE`, then by their default
 * names.
 * @throws {NoComposeFile}
 * @throws {ComposeError} if an env file is invalid.
 */
export function locateProject(invocation: ComposeInvocation): ProjectFiles {
  const { workingDirectory, environment: outer, readFile } = invocation
  const absolute = (path: string) => posix.resolve(workingDirectory, path)
  const flagged = invocation.files.map(absolute)
  const envFiles = (
    invocation.envFiles.length > 0 ? invocation.envFiles : splitList(outer['COMPOSE_ENV_FILES'], ',')
  ).map(absolute)
  const directory = invocation.directory === undefined ? undefined : absolute(invocation.directory)
  const start = directory ?? (flagged[0] === undefined ? workingDirectory : posix.dirname(flagged[0]))
  // `COMPOSE_FILE` in this directory's `.env` may point to another directory. `loadProject` then reads the `.env` there
  // too.
  const environment = projectEnvironment(start, { ...invocation, envFiles })
  const listed = splitList(environment['COMPOSE_FILE'], environment['COMPOSE_PATH_SEPARATOR'] || ':')
  const named = flagged.length > 0 ? flagged : listed.map(absolute)
  for (const file of named) if (readFile(file) === undefined) throw new ComposeError(`cannot find ${file}`)
  const files = named.length > 0 ? named : standardFiles(start, readFile)
  return { files, namesFiles: named.length > 0, envFiles, environment, readFile, directory }
}

/**
 * Finds the project that this command means, from its flags, its variables and its directory.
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

/** Loads the variables from `envFiles`, or from `.env` in `directory` by default. Those in `outer` take precedence. */
export function projectEnvironment(directory: string, source: ProjectFiles) {
  return loadEnvironment(chooseEnvFiles(directory, source), source.environment, source.readFile)
}

export function chooseEnvFiles(directory: string, { envFiles, environment, readFile }: ProjectFiles) {
  const usesStandard = envFiles.length === 0 && !isTrue(environment['COMPOSE_DISABLE_ENV_FILE'])
  return usesStandard ? standardEnvFiles(directory, readFile) : envFiles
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
function standardFiles(start: string, readFile: ReadFile): readonly string[] {
  for (let directory = start; ; directory = posix.dirname(directory)) {
    const [main, override] = [standardNames, overrideNames].map((names) =>
      names.map((name) => posix.join(directory, name)).find((file) => readFile(file) !== undefined),
    )
    if (main !== undefined) return override === undefined ? [main] : [main, override]
    if (directory === '/') {
      throw new NoComposeFile(`no ${standardNames.join(', ')} here or above; name a file with -f`)
    }
  }
}

export interface ProjectSource {
  /** Absolute paths of the Compose files. Later files override earlier ones. */
  readonly files: readonly string[]
  /** Whether a flag or `COMPOSE_FILE` has named them. */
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
  readonly environment: Environment
  readonly readFile: ReadFile
}
