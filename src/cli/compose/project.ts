import type { DaemonClient } from '../../client/daemon-client.js'
import { ownValue } from '../../env/own.js'
import type { StackCopyTerms } from '../../model/objects.js'
import { hideInError } from '../../model/text/hide-values.js'
import { findCutCommands } from '../../compose/commands.js'
import { completeModel } from '../../compose/complete.js'
import type { Project, ProjectInputs, ProjectVariables } from '../../compose/project.js'
import { toVariable, VariableUses, type FindVariable } from '../../compose/variable-uses.js'
import { createLookup, readVariables } from './env-file.js'
import { loadFiles, type LoadContext } from './load.js'
import {
  chooseEnvFiles,
  isTrue,
  locateHere,
  projectEnvironment,
  type ProjectFiles,
  type ProjectSource,
} from './locate.js'
import { editServices, selectServices } from './select.js'
import type { ServiceModel, Environment } from '../../compose/keys/types.js'
import { ComposeError, withLocation, type Positions } from '../../compose/positions.js'
import { checkReferences, withoutUnused } from '../../compose/references.js'
import { getValueAt, type Value } from '../../compose/tree.js'
import { getProjectDirectory, parseLayers, resolveProjectName } from './project-name.js'
import { ProjectReader } from './reader.js'
import { readServiceFiles, type ServiceWithFiles } from './service-files.js'
import { fetchStored } from './stored-variables.js'
import { isStillUsed, refuseUnset } from './unset-variables.js'
import { readEnvironment, type ProjectEnvironment } from './variables.js'

/**
 * Reads a project as Docker Compose does.
 * @throws {ComposeError} with the file, line and key of the invalid value.
 */
export function loadProject(source: ProjectSource): Project & { readonly inputs: ProjectInputs } {
  try {
    return loadSource(source)
  } catch (error) {
    throw hideInError(error, source.stored?.variables.map(({ value }) => value) ?? [])
  }
}

function loadSource(source: ProjectSource): Project & { readonly inputs: ProjectInputs } {
  const { files, readFile } = source
  const warnings = new Set<string>()
  const warn = (text: string) => void warnings.add(text)
  const directory = getProjectDirectory(source)
  const known = readEnvironment(source, warn)
  const name = source.stored?.stack ?? source.name ?? resolveProjectName(source)
  const variables: Environment = Object.fromEntries(
    [...known.variables].flatMap(([key, { value }]) => (value === undefined ? [] : [[key, value]])),
  )
  const environment = { ...variables, COMPOSE_PROJECT_NAME: name }
  const projectName = toVariable(name, 'shell')
  const find: FindVariable = (key) =>
    key === 'COMPOSE_PROJECT_NAME' ? projectName : known.variables.get(key)
  // The empty name counts as a profile, so a service with `profiles: ['', a]` runs when no profile is selected.
  const profilesFromEnv = (variables['COMPOSE_PROFILES'] ?? '').split(',').map((profile) => profile.trim())
  const chosenProfiles = source.profiles.length > 0 ? source.profiles : profilesFromEnv

  const context = startLoading(source, find, warn)
  const { reader, cutCommands } = context
  const { tree, positions } = loadFiles(files, context)
  // Collects every word of the files, to tell later which variables of an env file the project may use.
  const words = new Set<string>()
  for (const text of reader.texts) for (const [word] of text.matchAll(/\w+/g)) words.add(word)
  const complete = completeModel(tree, name)

  // Naming a service on the command line activates its profiles.
  const profiles = [...chosenProfiles]
  for (const key of source.named ?? []) {
    profiles.push(...(ownValue(complete.services, key)?.profiles ?? []))
  }

  const active = new Map<string, ServiceWithFiles>()
  const inactive = new Map<string, ServiceModel>()
  for (const [key, service] of Object.entries(complete.services)) {
    if (hasProfile(service, profiles)) {
      const path = ['services', key, 'env_file']
      const loaded = withLocation(path, positions, () =>
        readServiceFiles(key, service, context, positions, known),
      )
      active.set(key, loaded)
    } else {
      inactive.set(key, service)
    }
  }
  for (const { path, command } of findCutCommands({ tree })) {
    const refusal = cutCommands.get(command)
    if (refusal !== undefined && active.has(path[1] ?? '')) throw refusal
  }
  const services = Object.fromEntries([...active].map(([key, { service }]) => [key, service]))
  const model = { ...complete, services }
  checkReferences(model, complete.services, positions)
  const named = (source.named ?? []).filter((key) => active.has(key))
  const selected = selectServices(model, named, true)
  for (const key of selected) checkValues(key, active.get(key), context)

  const hasExplicitName = source.name || variables['COMPOSE_PROJECT_NAME'] || tree['name']
  const envFiles = chooseEnvFiles(directory, source)
    .filter((path) => path !== known.ignoredFile)
    .map((path) => {
      const read = readVariables([path], createLookup(variables), new ProjectReader(readFile), () => {})
      return { path, variables: [...read.variables.keys()].filter((key) => words.has(key)) }
    })
  const used = describeUses(source, known, active, context, positions)
  const namesFiles = source.namesFiles ?? true
  return {
    model: withoutUnused(model),
    inputs: {
      files,
      namesFiles,
      envFiles,
      profiles: chosenProfiles.filter(Boolean),
      words,
      ignoredFile: known.ignoredFile,
      ignored: listIgnored(known, used, selected),
    },
    variables: used,
    directory,
    isNamedAfterDirectory: !hasExplicitName,
    positions,
    environment,
    warnings: [...warnings],
    inactive: Object.fromEntries(inactive),
  }
}

/** @throws {ComposeError} if the service uses a value that an env file has spoiled. */
function checkValues(key: string, loaded: ServiceWithFiles | undefined, { uses }: LoadContext): void {
  const named = uses.list(key, loaded?.service).values()
  for (const used of [...named, loaded?.passed, ...(loaded?.passedToHooks ?? [])]) {
    if (used?.refusal !== undefined) throw used.refusal
  }
}

function describeUses(
  source: ProjectSource,
  { stored }: ProjectEnvironment,
  active: ReadonlyMap<string, ServiceWithFiles>,
  { uses, spoiled }: LoadContext,
  positions: Positions,
): ProjectVariables {
  return {
    stored: source.stored?.variables ?? [],
    storedTexts: [...stored.values()].map(({ value = '' }) => value),
    describe(key) {
      const { service, passed, passedToHooks = [] } = active.get(key) ?? {}
      const groups = [...uses.describe(key, service), ...(passed?.groups ?? [])]
      const ofHooks = passedToHooks.map(
        (hook) =>
          hook && { groups: hook.groups, absentEnvFiles: hook.absentEnvFiles, envFiles: hook.envFiles },
      )
      const { absentEnvFiles = [], envFiles = [] } = passed ?? {}
      return [{ groups, absentEnvFiles, envFiles }, ...ofHooks]
    },
    inImages: uses.inImages,
    checkUnset(key) {
      const { service = {} } = active.get(key) ?? {}
      const candidates = uses.listEntries(key, service).flatMap((entry) => spoiled.get(entry) ?? [])
      const unset = candidates.find((candidate) => isStillUsed(candidate, key, service, positions))
      const refusal = unset && refuseUnset(unset)
      if (refusal !== undefined) throw refusal
    },
  }
}

/** Names the variables of these services that would have another value if `.env` were read. */
function listIgnored(
  { ignored, variables }: ProjectEnvironment,
  used: ProjectVariables,
  keys: readonly string[],
): readonly string[] {
  if (ignored.size === 0) return []
  const groups = keys.flatMap(used.describe).flatMap((service) => service?.groups ?? [])
  const names = groups
    .filter(({ origin }) => origin === 'store' || origin === 'ignored')
    .flatMap((group) => group.names)
  const differs = (name: string) =>
    variables.get(name)?.origin !== 'shell' &&
    ignored.has(name) &&
    ignored.get(name)?.value !== variables.get(name)?.value
  return [...new Set([...names, 'COMPOSE_PROFILES'])].filter(differs).sort()
}

function startLoading(
  source: ProjectFiles & Pick<ProjectSource, 'outline'>,
  find: FindVariable,
  warn: LoadContext['warn'],
): LoadContext {
  return {
    reader: new ProjectReader(source.readFile),
    find,
    outline: source.outline,
    spoiled: new Map(),
    directory: getProjectDirectory(source),
    including: [],
    cutCommands: new Map(),
    uses: new VariableUses(),
    warn,
  }
}

/**
 * Loads the project that the command's flags and working directory select, and prints its warnings.
 * @param api the swarm that stores the stack's variables.
 * @param named the keys of the services that the command names. Their profiles become active.
 * @param asCopy set if the stack is going to be a copy. That decides which variables it inherits.
 * @throws {ComposeError} with the file, line and key of the mistake, or `NoComposeFile`.
 */
export async function readProject(
  api: DaemonClient,
  named: readonly string[] = [],
  asCopy?: StackCopyTerms,
): Promise<Project> {
  const source = { ...locateHere(), named }
  const project = loadProject(await withStoredVariables(api, source, asCopy))
  for (const warning of project.warnings) console.error(`! ${warning}`)
  return project
}

export async function withStoredVariables(
  api: DaemonClient,
  source: ProjectSource,
  asCopy?: StackCopyTerms,
): Promise<ProjectSource> {
  const stack = source.name ?? resolveProjectName(source)
  // A project without a usable name is refused later.
  if (stack === '') return source
  const variables = await fetchStored(api, stack, asCopy)
  return { ...source, stored: { stack, variables } }
}

export const removesOrphans = ({ environment }: Project) => isTrue(environment['COMPOSE_REMOVE_ORPHANS'])

/** Adds variables to the `environment` of each service. The service's own take precedence, even without a value. */
export function withDefaultVariables(project: Project, variables: Environment): Project {
  return editServices(project, ({ environment }) => ({ environment: { ...variables, ...environment } }))
}

/**
 * Returns a project's service or volume with this key, in any profile. If the project does not load, for example because
 * only CI has its variables, returns the raw entry from the last file that has one.
 * @throws {ComposeError} if a file that mentions the key is not YAML.
 */
export function findDeclaration(
  source: ProjectFiles,
  section: 'services' | 'volumes',
  key: string,
): Value | undefined {
  try {
    const variables = projectEnvironment(getProjectDirectory(source), source)
    const environment: Environment = { ...variables, COMPOSE_PROJECT_NAME: resolveProjectName(source) }
    const { tree } = loadFiles(
      source.files,
      startLoading(
        source,
        (name) => toVariable(ownValue(environment, name), 'shell'),
        () => {},
      ),
    )
    return getValueAt(tree, [section, key])
  } catch (error) {
    if (!(error instanceof ComposeError)) throw error
    const layers = parseLayers((text) => text.includes(key), source)
    const declarations = layers.map(({ tree }) => getValueAt(tree, [section, key]))
    return declarations.findLast((value) => value !== undefined)
  }
}

/** Whether the selected profiles enable the service. A service without profiles is always enabled. */
function hasProfile({ profiles = [] }: ServiceModel, chosen: readonly string[]): boolean {
  return profiles.length === 0 || chosen.includes('*') || profiles.some((profile) => chosen.includes(profile))
}
