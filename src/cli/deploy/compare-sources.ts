// Compares the files of this command with those that a stack was deployed from, perhaps in another checkout.
import { basename, dirname, join, relative, resolve } from 'node:path'
import { standardNames, type ProjectInputs } from '../../compose/project.js'
import type { StackSource } from '../../model/objects.js'

/** The project that this command has loaded, with some facts about the user's machine. */
export interface Checkout extends Omit<ProjectInputs, 'ignored'> {
  readonly directory: string
  /** The top directory of the Git repository that contains `directory`. */
  readonly repository: string | undefined
  /** The names of the shell's variables. */
  readonly shellVariables: readonly string[]
  /** Returns when a file was created, or undefined if it does not exist. */
  readonly createdAtMs: (path: string) => number | undefined
}

export interface Comparison {
  /** Phrases that complete the sentence "The stack was deployed …". Empty if the command leaves nothing out. */
  readonly fileDifferences: readonly string[]
  readonly envDifferences: readonly string[]
  /** The directory and files of the earlier deployment, as paths on this machine. */
  readonly directory: string
  readonly files: readonly string[]
  readonly envFiles: readonly string[]
  /** The env files that the command does not need, because the shell has their variables. */
  readonly replacedByShell: StackSource['envFiles']
}

export const standardInput = '-'

/**
 * Finds what a command lacks compared with an earlier deployment. It may add files, but must keep the earlier ones, in
 * their order.
 * @param show formats a path for the user.
 */
export function compareSources(
  source: StackSource,
  deployedAtMs: number,
  here: Checkout,
  show: (path: string) => string,
): Comparison {
  const directory = findDirectory(source, here)
  const directories = { local: directory, deployed: source.directory }

  const files = locateFiles(source.files, here.files, directories, here)
  const fileDifferences = compareLists(files, here.files, show)
  if (fileDifferences.length === 0 && directory !== here.directory)
    fileDifferences.push(`with the project directory ${show(directory)}`)

  // Without `-f`, Compose adds the override file, which usually has development settings. Accept it only if it is newer
  // than a deployment without `-f`: the user has then added it on purpose. But a stack that stores its variables has a
  // team, and the new file may be a colleague's own.
  const override = here.namesFiles ? undefined : here.files[1]
  if (override !== undefined && !files.includes(override)) {
    const wasLeftOut = source.namesFiles || (here.createdAtMs(override) ?? 0) < deployedAtMs
    const storesVariables = here.ignoredFile !== undefined
    if (wasLeftOut || storesVariables)
      fileDifferences.push(`without ${show(override)}, which this command would add`)
  }

  return { directory, files, fileDifferences, ...compareEnvFiles(source, here, directories, show) }
}

interface ProjectDirectories {
  /** The project's directory on this machine. */
  readonly local: string
  /** The directory from which the project was deployed, perhaps on another machine. */
  readonly deployed: string
}

/**
 * A command needs an earlier env file only if the project uses one of its variables, and the shell does not set that
 * variable.
 */
function compareEnvFiles(
  source: StackSource,
  here: Checkout,
  directories: ProjectDirectories,
  show: (path: string) => string,
): Pick<Comparison, 'envFiles' | 'envDifferences' | 'replacedByShell'> {
  const given = here.envFiles.map(({ path }) => path)
  const recorded = source.envFiles.map(({ path }) => path)
  const localPaths = locateFiles(recorded, given, directories, here)

  const envFiles: string[] = []
  const replacedByShell = []
  for (const [index, file] of source.envFiles.entries()) {
    const path = localPaths[index] ?? file.path
    // The swarm checks that the stored variables lack nothing.
    if (path === here.ignoredFile) continue
    const usedVariables = file.variables.filter((name) => here.words.has(name))
    const isNeeded = usedVariables.some((name) => !here.shellVariables.includes(name))
    if (isNeeded || given.includes(path)) envFiles.push(path)
    else if (usedVariables.length > 0) replacedByShell.push(file)
  }
  return { envFiles, envDifferences: compareLists(envFiles, given, show), replacedByShell }
}

function compareLists(
  wanted: readonly string[],
  given: readonly string[],
  show: (path: string) => string,
): string[] {
  const missing = wanted.filter((path) => !given.includes(path))
  if (missing.length > 0) return [`with ${missing.map(show).join(' and ')}, which this command leaves out`]

  let inOrder = 0
  for (const path of given) {
    if (path === wanted[inOrder]) inOrder++
  }
  if (inOrder === wanted.length) return []
  return [`with its files in the order ${wanted.map(show).join(', ')}`]
}

/** Whether this checkout has any of a source's Compose files. */
export function hasAnyFile(source: StackSource, here: Checkout): boolean {
  const directory = findDirectory(source, here)
  return source.files.some((path) => here.createdAtMs(resolve(directory, path)) !== undefined)
}

/**
 * Finds the directory in this checkout that corresponds to the source's project directory. It may differ from the
 * command's: a stack deployed from `prod/compose.yaml` must not be mistaken for the `compose.yaml` above it.
 */
function findDirectory(source: StackSource, here: Checkout): string {
  let candidate = here.directory
  if (source.repositoryPath !== undefined && here.repository !== undefined)
    candidate = resolve(here.repository, source.repositoryPath)
  else if (isInside(source.directory, here.directory) || isInside(here.directory, source.directory))
    candidate = source.directory
  const hasProject = here.createdAtMs(join(candidate, source.files[0] ?? '')) !== undefined
  return hasProject ? candidate : here.directory
}

/**
 * Returns the path on this machine of each of a source's files.
 * @param given the files of this command.
 */
function locateFiles(
  paths: readonly string[],
  given: readonly string[],
  { local: directory, deployed: deployedDirectory }: ProjectDirectories,
  { createdAtMs }: Checkout,
): readonly string[] {
  const exists = (path: string) => createdAtMs(path) !== undefined
  const hasStandardName = (path: string) =>
    dirname(path) === directory && standardNames.includes(basename(path))
  const expected = paths.map((path) => (path === standardInput ? path : resolve(directory, path)))
  const unmatched = new Set(given.filter((path) => !expected.includes(path)))

  /** Whether one of the command's files can stand in for a recorded file that no longer exists. */
  function canReplace(path: string, candidate: string): boolean {
    if (exists(path)) return false
    // For example, the user has renamed `docker-compose.yml` to `compose.yaml`.
    if (isInside(directory, path)) return hasStandardName(path) && hasStandardName(candidate)
    // Each machine has its own place for a file outside the project, and CI often gives it a random name.
    return candidate !== standardInput && !isInside(directory, candidate)
  }

  function locate(path: string): string {
    if (path === standardInput || given.includes(path)) return path

    // A file outside the project stays at its old absolute path when the project moves.
    const original = resolve(deployedDirectory, relative(directory, path))
    const isAtOriginal = !isInside(directory, path) && exists(original) && !exists(path)
    const localPath = isAtOriginal ? original : path
    if (given.includes(localPath)) return localPath

    const replacement = [...unmatched].find((candidate) => canReplace(path, candidate))
    if (replacement === undefined) return localPath
    unmatched.delete(replacement)
    return replacement
  }

  return expected.map(locate)
}

const isInside = (directory: string, path: string) => !/^\.\.(\/|$)/.test(relative(directory, path))
