// A stack remembers the files that each service was deployed from, so that a shorter command cannot undo one of them.
import { existsSync, statSync } from 'node:fs'
import { dirname, join, relative } from 'node:path'
import type { Project } from '../../compose/project.js'
import { toServiceName } from '../../compose/stack/adapt/swarm-names.js'
import type { StackSource } from '../../model/objects.js'
import { commandLine } from '../../model/text/shell.js'
import { parseTime } from '../../model/text/time.js'
import { commandWith, projectFlags } from '../compose/flags.js'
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
  /** The keys of the services that it applies them to. */
  readonly selected: readonly string[]
  readonly prune?: boolean
  /** Whether it claims to deploy the whole project. Otherwise, it needs no earlier profile, as in Compose. */
  readonly isWhole?: boolean
}

export interface SourceCheck {
  /** Says what the command leaves out, and ends with the full command. Absent if it leaves nothing out. */
  readonly obstacle?: string
  /** For the stack to remember. */
  readonly source: StackSource
}

/** @param history if it is empty, the command's own files replace the earlier ones. */
export function checkSources(project: Project, history: KnownDeployments, use: SourceUse): SourceCheck {
  const { deployments, removed } = history
  const { name } = project.model
  const here = describeCheckout(project)
  const found = removed ? findRemovedSources(project, removed, here) : findSources(project, deployments, use)
  const comparisons = found.map((deployed) =>
    compareSources(deployed.source, deployed.deployedAtMs, here, shownPath),
  )
  const differences = new Set(
    comparisons.flatMap((comparison) => [...comparison.fileDifferences, ...comparison.envDifferences]),
  )

  const lacksFiles = differences.size > 0
  const profiles = new Set(here.profiles)
  for (const profile of found.flatMap(({ source }) => source.profiles)) {
    const skipped = findSkippedServices(project, deployments, profile)
    // The profile's services may be in a file that is left out.
    if (profiles.has(profile) || (skipped.length === 0 && !lacksFiles)) continue
    profiles.add(profile)
    if (use.isWhole && skipped.length > 0)
      differences.add(`with the profile ${profile}, without which ${skipped.join(', ')} gets no update`)
  }

  const envFiles = here.envFiles.map((file) => ({ ...file, path: storedPath(here, file.path) }))
  for (const file of comparisons.flatMap(({ replacedByShell }) => replacedByShell))
    if (!envFiles.some(({ path }) => path === file.path)) envFiles.push(file)

  const source = {
    serviceNames: use.selected.map((key) => toServiceName(name, key)),
    directory: here.directory,
    ...(here.repository !== undefined && {
      repositoryPath: relative(here.repository, here.directory) || '.',
    }),
    files: here.files.map((path) => storedPath(here, path)),
    namesFiles: here.namesFiles,
    envFiles,
    profiles: [...profiles],
  }
  if (differences.size === 0) return { source }
  const step = suggestCommand(project, chooseFiles(here, comparisons), profiles)
  return { source, obstacle: `stack ${name} was deployed ${[...differences].join(', and ')}. ${step}` }
}

/** Returns the files that satisfy all sources. A list that needs no change stays as the command has it. */
function chooseFiles(here: Checkout, comparisons: readonly Comparison[]) {
  const unite = (lists: readonly (readonly string[])[]) => [
    ...new Set(lists.toSorted((a, b) => b.length - a.length).flat()),
  ]
  const differing = comparisons.find(({ fileDifferences }) => fileDifferences.length > 0)
  const keepsEnvFiles = comparisons.every(({ envDifferences }) => envDifferences.length === 0)
  return {
    directory: (differing ?? here).directory,
    files: differing === undefined ? here.files : unite(comparisons.map(({ files }) => files)),
    envFiles: keepsEnvFiles
      ? here.envFiles.map(({ path }) => path)
      : unite(comparisons.map(({ envFiles }) => envFiles)),
  }
}

/** Returns the sources of the services that a command would replace or remove. A new service is judged by its project's. */
function findSources({ model, inactive }: Project, deployments: Deployments, { selected, prune }: SourceUse) {
  const getServiceName = (key: string) => toServiceName(model.name, key)
  const declared = Object.keys({ ...model.services, ...inactive }).map(getServiceName)
  const deployed = listDeployed(deployments)
  const chosen = selected.map(getServiceName)
  const affected = new Set(chosen.every((name) => deployed.includes(name)) ? chosen : declared)
  if (prune) for (const name of deployed) if (!declared.includes(name)) affected.add(name)

  const found = []
  // Changes of single services keep the sources, but do not say when those were deployed.
  const runs = deployments.filter(({ status }) => status !== 'untracked')
  const returnedTo = deployments.find(({ deploymentId }) => deploymentId === deployments[0]?.returnsTo)
  const undoneAfter = returnedTo?.number ?? Infinity
  for (const { number, stack, status, startedAt } of runs) {
    // Nothing is left of a failed deployment whose services have all returned.
    if (status === 'failed' && number > undoneAfter) continue
    const deployedAtMs = parseTime(startedAt) ?? 0
    for (const source of stack.sources ?? [])
      if (source.serviceNames.some((name) => affected.has(name))) found.push({ source, deployedAtMs })
    // After a failed deployment, services may run as the one before it has left them.
    if (status !== 'failed') break
  }
  return found
}

/** Returns the sources of a removed stack that belong to this project, and not to another one with the same name. */
function findRemovedSources(
  { model, inactive }: Project,
  { sources, deployedAt }: NonNullable<KnownDeployments['removed']>,
  here: Checkout,
) {
  const declared = Object.keys({ ...model.services, ...inactive }).map((key) =>
    toServiceName(model.name, key),
  )
  return sources
    .filter(
      (source) => source.serviceNames.some((name) => declared.includes(name)) && hasAnyFile(source, here),
    )
    .map((source) => ({ source, deployedAtMs: parseTime(deployedAt) ?? 0 }))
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
  const command = commandWith({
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
  return `${step}:\n  ${commandLine(command)}`
}

function describeCheckout({ directory, inputs }: Project): Checkout {
  if (inputs === undefined) throw new TypeError('the project was not loaded from files')
  let repository: string | undefined = directory
  while (repository !== undefined && !existsSync(join(repository, '.git')))
    repository = repository === dirname(repository) ? undefined : dirname(repository)
  const createdAtMs = (path: string) => {
    const stats = existsSync(path) ? statSync(path) : undefined
    // Some file systems have no time of birth.
    return stats && (stats.birthtimeMs || stats.ctimeMs)
  }
  const files = inputs.files.map((path) => (path === join(process.cwd(), '-') ? standardInput : path))
  return { ...inputs, files, directory, repository, createdAtMs, shellVariables: Object.keys(process.env) }
}

const storedPath = ({ directory }: Checkout, path: string) =>
  path === standardInput ? path : relative(directory, path)

/** Returns a path as a user in the working directory would type it. */
function flagPath(path: string): string {
  const short = relative('', path) || '.'
  return short.startsWith('../../') ? path : short
}

const shownPath = (path: string) => (path === standardInput ? 'standard input' : flagPath(path))
