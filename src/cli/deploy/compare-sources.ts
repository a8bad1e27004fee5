// Compares the files of this command with those that a stack was deployed from, perhaps in another checkout.
import { basename, dirname, join, relative, resolve } from 'node:path'
import { standardNames, type ProjectInputs } from '../../compose/project.js'
import type { StackSource } from '../../model/objects.js'

/** The project of this command, and its machine. */
export interface Checkout extends ProjectInputs {
  readonly directory: string
  /** The top directory of the Git repository that contains `directory`. */
  readonly repository: string | undefined
  /** The names of the shell's variables. */
  readonly shellVariables: readonly string[]
  /** Returns when a file was created, or undefined if it does not exist. */
  readonly createdAtMs: (path: string) => number | undefined
}

export interface Comparison {
  /** Each completes "The stack was deployed …". Empty if the command leaves nothing out. */
  readonly fileDifferences: readonly string[]
  readonly envDifferences: readonly string[]
  /** The source's directory and files, as paths of this machine. */
  readonly directory: string
  readonly files: readonly string[]
  readonly envFiles: readonly string[]
  /** The env files that the command does not need, because the shell has their variables. */
  readonly replacedByShell: StackSource['envFiles']
}

export const standardInput = '-'

/**
 * A command may add files, but must keep the earlier ones, in their order.
 * @param show formats a path for the user.
 */
export function compareSources(
  source: StackSource,
  deployedAtMs: number,
  here: Checkout,
  show: (path: string) => string,
): Comparison {
  const directory = findDirectory(source, here)
  const locate = (paths: readonly string[], given: readonly string[]) =>
    locateFiles(paths, given, [directory, source.directory], here)

  const files = locate(source.files, here.files)
  const fileDifferences = compareLists(files, here.files, show)
  if (fileDifferences.length === 0 && directory !== here.directory)
    fileDifferences.push(`with the project directory ${show(directory)}`)
  // Without `-f`, Compose adds an override file, which usually has development settings. Only a new one is surely meant.
  const override = here.namesFiles ? undefined : here.files[1]
  if (override !== undefined && !files.includes(override)) {
    if (source.namesFiles || (here.createdAtMs(override) ?? 0) < deployedAtMs)
      fileDifferences.push(`without ${show(override)}, which this command would add`)
  }

  const given = here.envFiles.map(({ path }) => path)
  const located = locate(
    source.envFiles.map(({ path }) => path),
    given,
  )
  const envFiles: string[] = []
  const replacedByShell = []
  for (const [at, file] of source.envFiles.entries()) {
    const path = located[at] ?? file.path
    const needed = file.variables.filter((name) => here.words.has(name))
    if (given.includes(path) || needed.some((name) => !here.shellVariables.includes(name)))
      envFiles.push(path)
    else if (needed.length > 0) replacedByShell.push(file)
  }
  const envDifferences = compareLists(envFiles, given, show)

  return { fileDifferences, envDifferences, directory, files, envFiles, replacedByShell }
}

function compareLists(
  wanted: readonly string[],
  given: readonly string[],
  show: (path: string) => string,
): string[] {
  const missing = wanted.filter((path) => !given.includes(path))
  if (missing.length > 0) return [`with ${missing.map(show).join(' and ')}, which this command leaves out`]
  let next = 0
  for (const path of given) if (path === wanted[next]) next++
  return next === wanted.length ? [] : [`with its files in the order ${wanted.map(show).join(', ')}`]
}

/** Whether this checkout has any of a source's Compose files. */
export function hasAnyFile(source: StackSource, here: Checkout): boolean {
  const directory = findDirectory(source, here)
  return source.files.some((path) => here.createdAtMs(resolve(directory, path)) !== undefined)
}

/** Finds the source's project directory in this checkout. `prod/compose.yaml` is another file than `compose.yaml`. */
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
 * @param directories the project's directory here, and where it was deployed.
 */
function locateFiles(
  paths: readonly string[],
  given: readonly string[],
  [directory, deployedIn]: readonly [string, string],
  { createdAtMs }: Checkout,
): readonly string[] {
  const expected = paths.map((path) => (path === standardInput ? path : resolve(directory, path)))
  const others = new Set(given.filter((path) => !expected.includes(path)))

  function isSameOrParent(path: string, other: string): boolean {
    const isGone = createdAtMs(path) === undefined
    const isStandard = (path: string) => dirname(path) === directory && standardNames.includes(basename(path))
    if (isInside(directory, path)) return isGone && isStandard(path) && isStandard(other)
    // Each machine has its own place for a file outside the project, and CI often gives it a random name.
    return other !== standardInput && !isInside(directory, other) && isGone
  }

  return expected.map((path) => {
    if (path === standardInput || given.includes(path)) return path
    const original = resolve(deployedIn, relative(directory, path))
    const staysPut = !isInside(directory, path) && createdAtMs(original) !== undefined
    const own = staysPut && createdAtMs(path) === undefined ? original : path
    if (given.includes(own)) return own
    const other = [...others].find((other) => isSameOrParent(path, other))
    if (other !== undefined) others.delete(other)
    return other ?? own
  })
}

const isInside = (directory: string, path: string) => !/^\.\.(\/|$)/.test(relative(directory, path))
