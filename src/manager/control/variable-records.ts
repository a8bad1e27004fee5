// Reads and writes what a stack's history says about the variables of its services.
import { isDeepStrictEqual } from 'node:util'
import {
  hasValue,
  type ServiceVariables,
  type UntrackedFiles,
  type VariableOrigin,
} from '../../model/stacks/variables.js'
import type { Deployment } from '../../model/objects.js'
import type { ServiceSpec } from '../../model/spec/index.js'
import { splitPair } from '../../model/text/key-value.js'
import type { View } from '../../store/store.js'
import { findOpenDeployment, isAttempted, listDeployments } from '../policy/deployments.js'
import { listExpandedVariables } from '../policy/stored-values.js'
import { hasNamedRelease } from '../releases/deployed.js'
import type { StackSpec } from './interface.js'

/** Before cluster version 4, a deployment recorded only the names that had a value. Their origin is `unknown`. */
type RecordedOrigin = VariableOrigin | 'unknown'

/** The variables of one service. */
export interface Origins {
  /** Those that the Compose files name. */
  readonly named: ReadonlyMap<string, RecordedOrigin>
  /** Those that an `env_file` passes on. */
  readonly passed: ReadonlyMap<string, { readonly origin: RecordedOrigin; readonly envFile: string }>
  readonly absentEnvFiles: readonly string[]
  readonly untracked: UntrackedFiles
}

/** The variables that a service had in an earlier deployment. */
export interface Baseline extends Origins {
  /** `names` if the deployment has recorded no origins. */
  readonly knows: 'origins' | 'names' | 'nothing'
  /** The variables that had a value in any service's Compose file. */
  readonly namesInStack: ReadonlySet<string>
  /** Those of them that came from the shell. */
  readonly namesFromShell: ReadonlySet<string>
  readonly deployedAtMs: number
}

type VariableRecord = Pick<Deployment, 'serviceVariables' | 'sources'>

export function toOrigins(variables: ServiceVariables | undefined): Origins {
  const named = new Map<string, RecordedOrigin>()
  const passed = new Map<string, { origin: RecordedOrigin; envFile: string }>()
  for (const { origin, envFile, names } of variables?.groups ?? []) {
    for (const name of names) {
      if (envFile === undefined) named.set(name, origin)
      else passed.set(name, { origin, envFile })
    }
  }
  const { absentEnvFiles = [], untracked = { envFiles: [], checkoutIds: [] } } = variables ?? {}
  return { named, passed, absentEnvFiles, untracked }
}

/** Returns a function that lists the baselines of a service. The list is empty for a new stack. */
export function readBaselines(view: View, stack: string): (serviceName: string) => readonly Baseline[] {
  const history = listDeployments(view, stack)
  const last = history.findLast(isAttempted) ?? history.at(-1)
  if (last === undefined) {
    const removed = view.removedStacks.get(stack)
    const read = indexRecord(removed ?? {}, removed?.deployedAtUnixMs ?? 0)
    return (name) => {
      const baseline = read(name)
      // Another project may have taken the name of a removed stack.
      const exists = view.services.by('name', name.toLowerCase()).length > 0
      return baseline.knows === 'nothing' && !exists ? [] : [baseline]
    }
  }

  const index = (entry: Deployment) => indexRecord(entry, entry.attempt?.startedAtUnixMs ?? entry.setAtMs)
  const readLast = index(last)
  const { state, lastGood } = findOpenDeployment(view, stack)?.attempt ?? {}
  const good = history.find(({ number }) => state === 'failed' && number === lastGood)
  if (good === undefined) return (name) => [readLast(name)]

  // After a failed deployment, a service may run the one before it, or both.
  const readGood = index(good)
  return (name) => {
    const [service] = view.services.by('name', name.toLowerCase())
    const hasReturned = service !== undefined && hasNamedRelease(view, good, service)
    return hasReturned ? [readGood(name)] : [readLast(name), readGood(name)]
  }
}

function indexRecord(
  { serviceVariables: variables = [], sources = [] }: VariableRecord,
  deployedAtMs: number,
) {
  const byService = new Map(variables.map((service) => [service.serviceName, service]))
  const filled = variables
    .flatMap(({ groups }) => groups)
    .filter(({ origin, envFile }) => envFile === undefined && hasValue(origin))
  const namesInStack = new Set([
    ...filled.flatMap(({ names }) => names),
    ...sources.flatMap(({ variables: names = [] }) => names),
  ])
  const namesFromShell = new Set(filled.flatMap(({ origin, names }) => (origin === 'shell' ? names : [])))

  return (serviceName: string): Baseline => {
    const recorded = byService.get(serviceName)
    const source = sources.find(({ serviceNames }) => serviceNames.includes(serviceName))
    const origins = toOrigins(recorded)
    const named = new Map(origins.named)
    for (const name of source?.variables ?? []) {
      if (!hasValue(named.get(name))) named.set(name, 'unknown')
    }
    let knows: Baseline['knows'] = 'nothing'
    if (recorded !== undefined) knows = 'origins'
    else if (source !== undefined) knows = 'names'
    return { ...origins, named, knows, namesInStack, namesFromShell, deployedAtMs }
  }
}

/**
 * Returns what the history must record for a deployment that has just written its services.
 * @param rollbackTo the number of the deployment that it restores.
 */
export function recordVariables(
  view: View,
  stack: string,
  spec: StackSpec,
  rollbackTo: number | undefined,
): Pick<Deployment, 'serviceVariables' | 'storedValues'> {
  const history = listDeployments(view, stack)
  const last = history.at(-1)
  if (rollbackTo !== undefined) {
    const restored = history.find(({ number }) => number === rollbackTo)
    // A rollback keeps the deployed values.
    return { serviceVariables: restored?.serviceVariables ?? [], storedValues: last?.storedValues ?? {} }
  }

  const earlier = last?.serviceVariables ?? view.removedStacks.get(stack)?.serviceVariables ?? []
  const byService = new Map(earlier.map((service) => [service.serviceName, service]))
  const { isComplete = false, services = [] } = spec.variables ?? {}
  for (const service of services) {
    const before = byService.get(service.serviceName)
    if (before === undefined) byService.set(service.serviceName, service)
    else if (isComplete) byService.set(service.serviceName, addCheckouts(view, service, before, last))
    else byService.set(service.serviceName, addEarlier(service, before, spec))
  }

  const serviceNames = new Set(view.services.by('stack', stack).map((service) => service.spec.Name))
  const variables = [...byService.values()].filter(({ serviceName }) => serviceNames.has(serviceName))
  const fromStore = variables.flatMap(({ groups }) => groups).filter(({ origin }) => origin === 'store')
  const used = new Set(fromStore.flatMap(({ names }) => names))
  const stored = listExpandedVariables(view, stack).filter(({ name }) => used.has(name))
  return {
    serviceVariables: variables,
    storedValues: Object.fromEntries(stored.map(({ name, value }) => [name, value])),
  }
}

/** Each run of CI may have a new checkout. */
const maxCheckouts = 20

/** While the values of the untracked env files stay the same, the files of earlier checkouts are still up to date. */
function addCheckouts(
  view: View,
  now: ServiceVariables,
  before: ServiceVariables,
  last: Deployment | undefined,
): ServiceVariables {
  const { serviceName, untracked } = now
  if (untracked === undefined || before.untracked === undefined) return now
  const groups = [...before.groups, ...now.groups].filter(({ envFile = '' }) =>
    untracked.envFiles.includes(envFile),
  )
  const names = new Set(groups.flatMap((group) => group.names))
  const listValues = (spec: ServiceSpec | undefined) =>
    spec?.TaskTemplate?.ContainerSpec?.Env?.filter((entry) => names.has(splitPair(entry)[0])).sort()
  const [service] = view.services.by('name', serviceName.toLowerCase())
  const earlier = last?.services.find(({ Name }) => Name === serviceName)
  if (!isDeepStrictEqual(listValues(earlier), listValues(service?.spec))) return now
  const checkoutIds = [...new Set([...untracked.checkoutIds, ...before.untracked.checkoutIds])]
  return { ...now, untracked: { ...untracked, checkoutIds: checkoutIds.slice(0, maxCheckouts) } }
}

/** A model does not show the variables that its author has filled in, so the record keeps them. */
function addEarlier(now: ServiceVariables, before: ServiceVariables, spec: StackSpec): ServiceVariables {
  const replaced = new Set([...now.groups.flatMap(({ names }) => names), ...(spec.changeVariable ?? [])])
  const kept = before.groups
    .map((group) => ({ ...group, names: group.names.filter((name) => !replaced.has(name)) }))
    .filter(({ names }) => names.length > 0)
  return { ...before, groups: [...kept, ...now.groups] }
}
