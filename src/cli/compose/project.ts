import type { StackCopyTerms } from '../../model/objects.js'
import { posix } from 'node:path'
import type { DaemonClient } from '../../client/daemon-client.js'
import { ownValue } from '../../env/own.js'
import { findCutCommands } from '../../compose/commands.js'
import { completeModel } from '../../compose/complete.js'
import type { Project, ProjectInputs } from '../../compose/project.js'
import {
  createLookup,
  parseEnvFile,
  parseRawEnvFile,
  readEnvFiles,
  reportUnset,
  type EnvScope,
} from './env-file.js'
import type { Lookup } from '../../compose/interpolate.js'
import { loadFiles, type LoadContext } from './load.js'
import {
  chooseEnvFiles,
  isTrue,
  locateHere,
  projectEnvironment,
  type ProjectFiles,
  type ProjectSource,
} from './locate.js'
import { editServices } from './select.js'
import type { ServiceModel, Environment } from '../../compose/keys/types.js'
import { ComposeError, withLocation, type Positions } from '../../compose/positions.js'
import { checkReferences, withoutUnused } from '../../compose/references.js'
import { getValueAt, type Value } from '../../compose/tree.js'
import { getProjectDirectory, parseLayers, resolveProjectName } from './project-name.js'
import { ProjectReader } from './reader.js'
import { fetchValues } from './stored-variables.js'
import { VariableUses } from './variable-uses.js'

/**
 * Reads a project as Docker Compose does.
 * @throws {ComposeError} with the file, line and key of the invalid value.
 */
export function loadProject(source: ProjectSource): Project & { readonly inputs: ProjectInputs } {
  const { files, readFile } = source
  const warnings = new Set<string>()
  const warn = (text: string) => void warnings.add(text)
  const onUnset: EnvScope['onUnset'] = (variable) => reportUnset(variable, warn)
  source.unset?.forEach(onUnset)
  const directory = getProjectDirectory(source)
  const stored = source.stored?.values ?? {}
  const variables = { ...stored, ...projectEnvironment(directory, source, onUnset) }
  const name = source.stored?.stack ?? source.name ?? resolveProjectName(source)
  const environment = { ...variables, COMPOSE_PROJECT_NAME: name }
  // The empty name counts as a profile, so a service with `profiles: ['', a]` runs when no profile is selected.
  const profilesFromEnv = (variables['COMPOSE_PROFILES'] ?? '').split(',').map((profile) => profile.trim())
  const chosenProfiles = source.profiles.length > 0 ? source.profiles : profilesFromEnv

  const context = startLoading(source, environment, warn)
  const { reader, cutCommands, uses } = context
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

  const dotEnv: StoredEnvFile = { path: posix.join(directory, '.env'), stored, overridden: new Set() }
  const active = new Map<string, ServiceModel>()
  const inactive = new Map<string, ServiceModel>()
  for (const [key, service] of Object.entries(complete.services)) {
    if (hasProfile(service, profiles)) {
      const path = ['services', key, 'env_file']
      const loaded = withLocation(path, positions, () =>
        readServiceFiles(key, service, context, positions, dotEnv),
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
  const model = { ...complete, services: Object.fromEntries(active) }
  checkReferences(model, complete.services, positions)

  const hasExplicitName = source.name || variables['COMPOSE_PROJECT_NAME'] || tree['name']
  const envFiles = chooseEnvFiles(directory, source).map((path) => {
    const fileVariables = readEnvFiles(
      [path],
      uses.observe(createLookup(variables)),
      new ProjectReader(readFile),
      (unset) => uses.noteUnsetInEnvFile(unset),
    )
    return { path, variables: Object.keys(fileVariables).filter((name) => words.has(name)) }
  })
  const isOverridden = (key: string) => variables[key] !== stored[key]
  const overrides = Object.keys(stored)
    .filter((key) => (uses.has(key) && isOverridden(key)) || dotEnv.overridden.has(key))
    .map(
      (key) =>
        `${key} from ${process.env[key] === variables[key] ? 'your shell' : 'your env file'} overrides the stored value`,
    )
  const namesFiles = source.namesFiles ?? true
  return {
    model: withoutUnused(model),
    inputs: {
      files,
      namesFiles,
      envFiles,
      profiles: chosenProfiles.filter(Boolean),
      words,
      variables: uses.summarize(model),
      stored: Object.keys(stored).filter((key) => !isOverridden(key)),
      overrides,
    },
    directory,
    isNamedAfterDirectory: !hasExplicitName,
    positions,
    environment,
    warnings: [...warnings],
    inactive: Object.fromEntries(inactive),
  }
}

function startLoading(
  source: ProjectFiles,
  environment: Environment,
  warn: LoadContext['warn'],
): LoadContext {
  return {
    reader: new ProjectReader(source.readFile),
    lookup: createLookup(environment),
    directory: getProjectDirectory(source),
    including: [],
    cutCommands: new Map(),
    uses: new VariableUses(),
    warn,
  }
}

/**
 * Loads the project that the command's flags and working directory select, and prints its warnings.
 * @param api the swarm that stores the stack's variables. Without it, only those of this machine count.
 * @param named the keys of the services that the command names. Their profiles become active.
 * @param asCopy set if the stack is going to be a copy. That decides which variables it inherits.
 * @throws {ComposeError} with the file, line and key of the mistake, or `NoComposeFile`.
 */
export async function readProject(
  api: DaemonClient | undefined,
  named: readonly string[] = [],
  asCopy?: StackCopyTerms,
): Promise<Project> {
  const source = { ...locateHere(), named }
  const project = loadProject(api === undefined ? source : await withStoredVariables(api, source, asCopy))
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
  const values = await fetchValues(api, stack, asCopy)
  return { ...source, stored: { stack, values } }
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
    const environment = { ...variables, COMPOSE_PROJECT_NAME: resolveProjectName(source) }
    const { tree } = loadFiles(
      source.files,
      startLoading(source, environment, () => {}),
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

/** The stored variables take the place of the project's `.env`, also where a service names that as its `env_file`. */
interface StoredEnvFile {
  readonly path: string
  readonly stored: Environment
  /** Gets the stored variables to which the file on this machine gives another value. */
  readonly overridden: Set<string>
}

/**
 * Loads the `env_file` and `label_file` of a service and its hooks. Their own `environment` and `labels` take precedence.
 * @throws {Error} if a required file is missing.
 */
function readServiceFiles(
  key: string,
  service: ServiceModel,
  context: LoadContext,
  positions: Positions,
  dotEnv: StoredEnvFile,
): ServiceModel {
  const { reader, uses, warn } = context
  const lookUpInProject = uses.observe(context.lookup)
  const noteUnset = (name: string) => uses.noteUnset(name, ['services', key])
  const { env_file: envFiles = [], label_file: labelFiles = [], ...others } = service
  const { environment: ownVariables = {}, labels: ownLabels = {} } = service
  const readRequired = (path: string): string => {
    const text = reader.text(path)
    if (text === undefined) throw new Error(`cannot find ${path}`)
    return text
  }
  const startScope = (lookup: Lookup): EnvScope => ({
    lookup,
    variables: new Map(),
    size: reader.size,
    onUnset(variable) {
      reportUnset(variable, warn)
      noteUnset(variable.name)
    },
    onSkipped: noteUnset,
  })

  const readVariables = (files: typeof envFiles, written: typeof ownVariables) => {
    const lookUpWritten = createLookup(written)
    const scope = startScope((name) => lookUpInProject(name) ?? lookUpWritten(name))
    for (const { path, format, required } of files) {
      const stored = path === dotEnv.path ? Object.entries(dotEnv.stored) : []
      for (const [name, value] of stored) scope.variables.set(name, value)
      if ((!required || stored.length > 0) && reader.text(path) === undefined) continue
      const parse = format === 'raw' ? parseRawEnvFile : parseEnvFile
      parse(path, readRequired(path), scope)
      for (const [name, value] of stored) if (scope.variables.get(name) !== value) dotEnv.overridden.add(name)
    }
    return { ...Object.fromEntries(scope.variables), ...written }
  }
  const environment = readVariables(envFiles, ownVariables)

  // Behaviour: compose-go 2.18 loader/normalize.go, which merges a hook over its service before it reads any file.
  const hooks = service.pre_start?.map(({ env_file: hookFiles, ...hook }, index) => {
    if (hookFiles === undefined) return hook
    const read = () => readVariables([...envFiles, ...hookFiles], { ...ownVariables, ...hook.environment })
    const path = ['services', key, 'pre_start', String(index), 'env_file']
    return { ...hook, environment: withLocation(path, positions, read) }
  })

  const labels = startScope(() => undefined)
  for (const path of labelFiles) parseEnvFile(path, readRequired(path), labels)

  return {
    ...others,
    environment,
    labels: { ...Object.fromEntries(labels.variables), ...ownLabels },
    ...(hooks && { pre_start: hooks }),
  }
}
