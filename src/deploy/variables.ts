// Tells the swarm where a project's variables come from, and keeps their stored values as they are.
import type { ServiceModel } from '../compose/keys/types.js'
import type { Project } from '../compose/project.js'
import { escapeActions } from '../compose/stack/adapt/templates.js'
import { toServiceNames } from '../compose/stack/adapt/swarm-names.js'
import type { Stack } from '../compose/stack/stack.js'
import { mapValues } from '../env/own.js'
import { originsFeature, variablesFeature } from '../model/cluster/cluster-version.js'
import { hasValue, type ServiceVariables, type UntrackedFiles } from '../model/stacks/variables.js'
import type { Api } from '../routes/call.js'
import { fetchCaller } from './caller.js'

export interface DescribedVariables {
  readonly fields: Pick<Stack, 'variables' | 'changeVariable' | 'unsetVariables'>
  /** For a swarm that records no origins: see `StackSource.variables`. */
  readonly filled?: readonly string[]
}

/** Returns those of these env files that Git does not track, with the ID of their checkout. */
export type FindUntracked = (envFiles: readonly string[]) => Promise<UntrackedFiles>

/**
 * @param selected the keys of the services to deploy.
 * @param changeVariable the variables that the user allows to change.
 * @throws {ComposeError} if a service needs a variable that is unset.
 */
export async function describeVariables(
  api: Api,
  project: Project,
  selected: readonly string[],
  changeVariable: readonly string[] = [],
  findUntracked?: FindUntracked,
): Promise<DescribedVariables> {
  const { model, variables, inputs } = project
  const uses = selected.flatMap((key) => {
    variables.checkUnset(key)
    const names = toServiceNames(model.name, key, model.services[key])
    return variables
      .describe(key)
      .flatMap((used, index) => (used === undefined ? [] : { serviceName: names[index] ?? '', ...used }))
  })
  const allEnvFiles = new Set(uses.flatMap(({ envFiles }) => envFiles))
  const untracked = await findUntracked?.([...allEnvFiles])
  const services = uses.map(({ envFiles: own, ...service }): ServiceVariables => {
    const envFiles = own.filter((path) => untracked?.envFiles.includes(path))
    return untracked && envFiles.length > 0 ? { ...service, untracked: { ...untracked, envFiles } } : service
  })
  const { clusterVersion = 1 } = await fetchCaller(api)
  if (clusterVersion < variablesFeature.since) return { fields: {} }
  if (clusterVersion < originsFeature.since) return describeForOlderSwarm(project, services, changeVariable)

  const used = new Set(listNames(services, ({ origin }) => origin === 'store'))
  const stored = variables.stored.filter(({ name }) => used.has(name))
  const storedValues = Object.fromEntries(stored.map(({ name, value }) => [name, value]))
  const report = { isComplete: inputs !== undefined, services, storedValues }
  return { fields: { variables: report, ...(changeVariable.length > 0 && { changeVariable }) } }
}

type Group = ServiceVariables['groups'][number]

function listNames(services: readonly ServiceVariables[], isWanted: (group: Group) => boolean): string[] {
  const groups = services.flatMap((service) => service.groups).filter(isWanted)
  return [...new Set(groups.flatMap(({ names }) => names))].sort()
}

/** While the managers are being upgraded, they check only the names of unset variables. */
function describeForOlderSwarm(
  { model, variables, inputs }: Project,
  services: readonly ServiceVariables[],
  allowed: readonly string[],
): DescribedVariables {
  if (inputs === undefined) return { fields: {} }
  const isNamed = ({ envFile }: Group) => envFile === undefined
  const isStored = (name: string) => variables.stored.some((variable) => variable.name === name)
  const isLocal = (group: Group) => isNamed(group) && ['shell', 'file'].includes(group.origin)
  const conflicts = [
    ...listNames(services, ({ origin }) => origin === 'ignored'),
    ...listNames(services, isLocal).filter(isStored),
  ].filter((name) => !allowed.includes(name))
  if (conflicts.length > 0)
    throw new Error(
      `${model.name} stores its variables, but this machine has its own value for ${conflicts.join(', ')}: store each with 'skep env set', or remove it here`,
    )

  const unsetVariables = services
    .map((service) => {
      const names = listNames([service], (group) => isNamed(group) && !hasValue(group.origin))
      return { serviceName: service.serviceName, names: names.filter((name) => !allowed.includes(name)) }
    })
    .filter(({ names }) => names.length > 0)
  const filled = listNames(services, (group) => isNamed(group) && hasValue(group.origin))
  return { fields: { unsetVariables }, filled }
}

/** A swarm expands some templates in the environment, such as `{{.Node.ID}}`. A stored value is never one. */
export function withLiteralStoredValues(project: Project): Project {
  const values = project.variables.storedTexts.filter((value) => value.includes('{{'))
  if (values.length === 0) return project
  const escaped = new Map(values.map((value) => [value, escapeActions(value)]))
  const longestFirst = values.toSorted((a, b) => b.length - a.length)

  function escapeValues(text: string, [value, ...rest]: readonly string[]): string {
    if (value === undefined || !text.includes('{{')) return text
    const parts = text.split(value).map((part) => escapeValues(part, rest))
    return parts.join(escaped.get(value))
  }
  const edit = <T extends Pick<ServiceModel, 'environment'>>(owner: T): T => {
    if (owner.environment === undefined) return owner
    return {
      ...owner,
      environment: mapValues(owner.environment, (text) => text && escapeValues(text, longestFirst)),
    }
  }
  const services = mapValues(project.model.services, (service) => ({
    ...edit(service),
    ...(service.pre_start && { pre_start: service.pre_start.map(edit) }),
  }))
  return { ...project, model: { ...project.model, services } }
}
