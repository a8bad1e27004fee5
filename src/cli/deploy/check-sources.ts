// A stack records the Compose files, env files and profiles that each service was deployed with. This check stops a
// later command that forgets one, such as `-f compose.prod.yaml`, from silently reverting its settings. Such a record
// is called a "source" (`StackSource`).
import { existsSync, statSync } from 'node:fs'
import { dirname, join, relative } from 'node:path'
import type { Project } from '../../compose/project.js'
import { toServiceName } from '../../compose/stack/adapt/swarm-names.js'
import type { StackSource } from '../../model/objects.js'
import { commandLine } from '../../model/text/shell.js'
import { parseTime } from '../../model/text/time.js'
import { commandIndent } from '../../model/text/command-marks.js'
import { buildCommand, projectFlags } from '../compose/flags.js'
import {
  compareSources,
  hasAnyFile,
  standardInput,
  type Checkout,
  type Comparison,
} from './compare-sources.js'
import type { Deployments, KnownDeployments } from './history.js'

/** Describes how a command uses the project's files. */
export interface SourceUse {
  /** The keys of the services that the command applies the files to. */
  readonly selected: readonly string[]
  readonly prune?: boolean
  /** Whether the command deploys the whole project. If not, it may omit an earlier profile, as in Compose. */
  readonly isWhole?: boolean
}

export interface SourceCheck {
  /** Says what the command leaves out, and ends with the full command. Absent if it leaves nothing out. */
  readonly obstacle?: string
  /** The files and profiles to record with the stack. */
  readonly source: StackSource
}

/** The files that some services were deployed from, and when. */
interface DeployedSource {
  readonly source: StackSource
  readonly deployedAtMs: number
}

/**
 * Checks that a command uses all files and profiles that its services were last deployed with.
 * @param history pass an empty one to skip the check, so that the command's files replace the recorded ones.
 */
export function checkSources(project: Project, history: KnownDeployments, use: SourceUse): SourceCheck {
  const { deployments, removed } = history
  const { name } = project.model
  const here = describeCheckout(project)
  const earlier = removed
    ? findRemovedSources(project, removed, here)
    : findSources(project, deployments, use)

  const comparisons = earlier.map(({ source, deployedAtMs }) =>
    compareSources(source, deployedAtMs, here, shownPath),
  )
  const differences = new Set<string>()
  for (const { fileDifferences, envDifferences } of comparisons) {
    for (const difference of [...fileDifferences, ...envDifferences]) differences.add(difference)
  }

  const lacksFiles = differences.size > 0
  const profiles = new Set(here.profiles)
  for (const profile of earlier.flatMap(({ source }) => source.profiles)) {
    if (profiles.has(profile)) continue
    const skipped = findSkippedServices(project, deployments, profile)
    // Forget a profile without deployed services, unless those could be in a file that the command leaves out.
    if (skipped.length === 0 && !lacksFiles) continue
    profiles.add(profile)
    if (use.isWhole && skipped.length > 0)
      differences.add(`with the profile ${profile}, without which ${skipped.join(', ')} gets no update`)
  }

  const source = {
    serviceNames: use.selected.map((key) => toServiceName(name, key)),
    directory: here.directory,
    ...(here.repository !== undefined && {
      repositoryPath: relative(here.repository, here.directory) || '.',
    }),
    files: here.files.map((path) => storedPath(here, path)),
    namesFiles: here.namesFiles,
    envFiles: listEnvFilesToRecord(here, comparisons),
    profiles: [...profiles],
  }
  if (differences.size === 0) return { source }

  const remedy = suggestCommand(project, chooseFiles(here, comparisons), profiles)
  return { source, obstacle: `stack ${name} was deployed ${[...differences].join(', and ')}. ${remedy}` }
}

/** Returns the command's env files, and the earlier ones whose variables now come from the shell. */
function listEnvFilesToRecord(here: Checkout, comparisons: readonly Comparison[]) {
  const envFiles = here.envFiles.map((file) => ({ ...file, path: storedPath(here, file.path) }))
  for (const file of comparisons.flatMap(({ replacedByShell }) => replacedByShell)) {
    if (!envFiles.some(({ path }) => path === file.path)) envFiles.push(file)
  }
  return envFiles
}

/** Returns the files for the suggested command. Keeps the command's own Compose files or env files if none is missing. */
function chooseFiles(here: Checkout, comparisons: readonly Comparison[]) {
  let { directory, files } = here
  const differing = comparisons.find(({ fileDifferences }) => fileDifferences.length > 0)
  if (differing !== undefined) {
    directory = differing.directory
    files = mergeLists(comparisons.map((comparison) => comparison.files))
  }

  let envFiles = here.envFiles.map(({ path }) => path)
  if (comparisons.some(({ envDifferences }) => envDifferences.length > 0)) {
    envFiles = mergeLists(comparisons.map((comparison) => comparison.envFiles))
  }
  return { directory, files, envFiles }
}

/** Returns each path once, in the order of the longest list. */
function mergeLists(lists: readonly (readonly string[])[]): string[] {
  const longestFirst = lists.toSorted((a, b) => b.length - a.length)
  return [...new Set(longestFirst.flat())]
}

/** Returns the names of the services that a command would replace or remove. */
function findAffectedServices(project: Project, deployments: Deployments, { selected, prune }: SourceUse) {
  const declared = listDeclared(project)
  const deployed = listDeployed(deployments)
  const chosen = selected.map((key) => toServiceName(project.model.name, key))

  // A new service has no recorded files, so the files of the project's other services apply to it.
  const addsService = chosen.some((name) => !deployed.includes(name))
  const affected = new Set(addsService ? declared : chosen)
  if (prune) {
    for (const name of deployed) {
      if (!declared.includes(name)) affected.add(name)
    }
  }
  return affected
}

/** Returns the recorded files of the services that a command would replace or remove. */
function findSources(project: Project, deployments: Deployments, use: SourceUse): DeployedSource[] {
  const affected = findAffectedServices(project, deployments, use)
  const sources: DeployedSource[] = []
  // Skip changes such as `docker service update`. They copy the sources, but their time is not that of the deployment.
  const runs = deployments.filter(({ status }) => status !== 'untracked')
  const returnedTo = deployments.find(({ deploymentId }) => deploymentId === deployments[0]?.returnsTo)
  const undoneAfter = returnedTo?.number ?? Infinity
  for (const { number, stack, status, startedAt } of runs) {
    // A failed deployment that was rolled back has left nothing behind.
    if (status === 'failed' && number > undoneAfter) continue
    const deployedAtMs = parseTime(startedAt) ?? 0
    for (const source of stack.sources ?? []) {
      if (source.serviceNames.some((name) => affected.has(name))) sources.push({ source, deployedAtMs })
    }
    // After a failed deployment, some services may still run the previous one, so its sources count too.
    if (status !== 'failed') break
  }
  return sources
}

/** Returns the sources of a removed stack that belong to this project, and not to another one with the same name. */
function findRemovedSources(
  project: Project,
  { sources, deployedAt }: NonNullable<KnownDeployments['removed']>,
  here: Checkout,
): DeployedSource[] {
  const declared = listDeclared(project)
  const deployedAtMs = parseTime(deployedAt) ?? 0
  const matching: DeployedSource[] = []
  for (const source of sources) {
    const sharesService = source.serviceNames.some((name) => declared.includes(name))
    if (sharesService && hasAnyFile(source, here)) matching.push({ source, deployedAtMs })
  }
  return matching
}

/** Returns the full names of the project's services, in all profiles. */
function listDeclared({ model, inactive }: Project): string[] {
  const keys = Object.keys({ ...model.services, ...inactive })
  return keys.map((key) => toServiceName(model.name, key))
}

const listDeployed = ([latest]: Deployments) => latest?.stack.services.map(({ Name = '' }) => Name) ?? []

/** Returns the deployed services of a profile that this command does not activate. */
function findSkippedServices({ model, inactive }: Project, deployments: Deployments, profile: string) {
  const deployed = listDeployed(deployments)
  return Object.entries(inactive)
    .filter(([, { profiles = [] }]) => profile === '*' || profiles.includes(profile))
    .map(([key]) => toServiceName(model.name, key))
    .filter((name) => deployed.includes(name))
}

function suggestCommand(
  project: Project,
  { directory, files, envFiles }: ReturnType<typeof chooseFiles>,
  profiles: ReadonlySet<string>,
): string {
  const { name } = project.model
  const paths = [...files, ...envFiles]
  const lacking = paths.filter((path) => path !== standardInput && !existsSync(path))
  const isUsualEnvFile = envFiles.join() === join(directory, '.env') && !process.env['COMPOSE_ENV_FILES']
  const needsName = projectFlags.projectName !== undefined || !project.isNamedAfterDirectory
  const command = buildCommand({
    projectName: needsName || directory !== project.directory ? name : undefined,
    projectDirectory: dirname(files[0] ?? '') === directory ? undefined : flagPath(directory),
    file: files.map(flagPath),
    envFile: isUsualEnvFile && lacking.length === 0 ? [] : envFiles.map(flagPath),
    profile: [...profiles],
  })
  let step = 'The full command is'
  if (lacking.length > 0)
    step = `This machine lacks ${lacking.map(shownPath).join(' and ')}. Get that first, and run`
  else if (paths.includes(standardInput)) step = 'With that input, the full command is'
  return `${step}:\n${commandIndent}${commandLine(command)}`
}

function describeCheckout({ directory, inputs, variables }: Project): Checkout {
  if (inputs === undefined) throw new TypeError('the project was not loaded from files')
  const repository = findRepository(directory)
  const files = inputs.files.map((path) => (path === join(process.cwd(), '-') ? standardInput : path))
  // A stored variable replaces an env file just as one of the shell does.
  const shellVariables = [...Object.keys(process.env), ...variables.stored.map(({ name }) => name)]
  return { ...inputs, files, directory, repository, createdAtMs: readCreationTimeMs, shellVariables }
}

/** Returns the root of the Git repository that contains a directory. */
export function findRepository(directory: string): string | undefined {
  if (existsSync(join(directory, '.git'))) return directory
  const parent = dirname(directory)
  return parent === directory ? undefined : findRepository(parent)
}

function readCreationTimeMs(path: string): number | undefined {
  if (!existsSync(path)) return undefined
  const { birthtimeMs, ctimeMs } = statSync(path)
  // Some file systems do not record when a file was created.
  return birthtimeMs || ctimeMs
}

const storedPath = ({ directory }: Checkout, path: string) =>
  path === standardInput ? path : relative(directory, path)

/** Returns a path as a user in the working directory would type it. */
function flagPath(path: string): string {
  const short = relative('', path) || '.'
  return short.startsWith('../../') ? path : short
}

const shownPath = (path: string) => (path === standardInput ? 'standard input' : flagPath(path))
