// Reads and validates `skep.*` labels, which hold the settings that Docker's specs lack. `table.ts` defines each label.

import { SwarmError } from '../errors.js'
import { findSimilarNames } from '../text/nearest.js'
import type { LabelParser } from './parsers.js'
import { findMeantName, quoteName } from './spelling.js'
import { labelTable, type LabelDefinition, type LabelName, type LabelScope } from './table.js'

export type Labels = Readonly<Record<string, string>> | null | undefined

/** The parsed value of a label. It is undefined if the label is not set and has no default. */
export type LabelValue<Name extends LabelName> =
  | ((typeof labelTable)[Name]['value'] extends LabelParser<infer T> ? T : never)
  | ((typeof labelTable)[Name] extends { readonly default: string } ? never : undefined)

export const labelDefinitions: ReadonlyMap<string, LabelDefinition> = new Map(Object.entries(labelTable))

export function listLabelNames(scope: LabelScope): readonly string[] {
  const names: string[] = []
  for (const [name, definition] of labelDefinitions) {
    if (definition.of.includes(scope)) names.push(name)
  }
  return names
}

/** Parses a label, or its default. @throws {SwarmError} InvalidArgument if it is malformed. */
export function readLabel<Name extends LabelName>(labels: Labels, name: Name): LabelValue<Name> {
  const definition: LabelDefinition = labelTable[name]
  const text = labels?.[name] ?? definition.default
  const value = text === undefined ? undefined : parse(name, definition, text)
  return value as LabelValue<Name>
}

/** Like `readLabel`, but treats a malformed value as not set. Use it where one bad service must not stop the others. */
export function readValidLabel<Name extends LabelName>(labels: Labels, name: Name): LabelValue<Name> {
  const text = labels?.[name]
  const value = text === undefined ? undefined : labelTable[name].value.parse(text)
  return (value as LabelValue<Name>) ?? readLabel({}, name)
}

/**
 * Checks the `skep.*` labels of an object. Unknown and misspelt ones are refused, so that users notice their typos.
 * @param before the object's current labels. A misspelt one may stay, so that the object remains manageable.
 * @throws {SwarmError} InvalidArgument for an unknown, misspelt, misplaced or malformed label.
 */
export function checkLabels(scope: LabelScope, labels: Labels, before?: Labels): void {
  for (const [name, text] of Object.entries(labels ?? {})) {
    const definition = labelDefinitions.get(name)
    if (definition?.of.includes(scope)) parse(name, definition, text, scope)
    else if (name.startsWith('skep.') || !Object.hasOwn(before ?? {}, name)) {
      const reason = explainIgnoredLabel(scope, name)
      if (reason !== undefined) throw badLabel(name, reason, scope)
    }
  }
}

/**
 * Refuses Skep's settings on an object that has none, such as `skep.backup` on a volume. Other names pass, because Skep
 * marks some of these objects itself.
 * @param before as in `checkLabels`.
 * @throws {SwarmError} InvalidArgument.
 */
export function checkHasNoSettings(kind: string, labels: Labels, before?: Labels): void {
  for (const name of Object.keys(labels ?? {})) {
    const meant = findMeantName(name) ?? ''
    const { of: [scope] = [], isInternal } = labelDefinitions.get(meant) ?? {}
    if (scope === undefined || isInternal || Object.hasOwn(before ?? {}, name)) continue
    throw badLabel(name, `${explainPlace(meant, scope)}. It has no effect on a ${kind}`)
  }
}

/** Creates the error for a label that an object cannot have, or not with this value. */
export function badLabel(name: string, message: string, scope?: LabelScope): SwarmError {
  const parent = scope === 'container' ? 'TaskTemplate.ContainerSpec.' : ''
  const field = `${parent}Labels[${name}]`
  return new SwarmError('InvalidArgument', message, { details: { field } })
}

const taskLabels = listLabelNames('service').filter(
  (name) => labelDefinitions.get(name)?.actsOn === 'containers',
)

/** Whether a service's tasks must be replaced if its labels change from `before` to `after`. */
export function labelsReplaceTasks(before: Labels, after: Labels): boolean {
  return before !== after && taskLabels.some((name) => before?.[name] !== after?.[name])
}

function parse(name: string, { value }: LabelDefinition, text: string, scope?: LabelScope): unknown {
  const parsed = value.parse(text)
  if (parsed !== undefined) return parsed
  throw badLabel(name, `invalid label ${name}=${text}: want ${value.expected}`, scope)
}

const owners = { swarm: 'the swarm', service: 'services', container: 'containers' } as const
const whereToSet = {
  swarm: "set it with 'skep label'",
  service: 'move it to deploy.labels in a Compose file, or make it a label of the service',
  container: 'move it to labels in a Compose file, or make it a container label',
} as const

function explainPlace(name: string, scope: LabelScope): string {
  return `${name} is a label of ${owners[scope]}: ${whereToSet[scope]}`
}

/** Says why a name that is not a label of this kind of object is refused. Undefined for the labels of other programs. */
export function explainIgnoredLabel(scope: LabelScope, name: string): string | undefined {
  const meant = findMeantName(name)
  if (meant === undefined) return undefined
  const { of: [rightScope, ...otherScopes] = [] } = labelDefinitions.get(meant) ?? {}
  const shown = meant === name ? name : quoteName(name)
  if (rightScope !== undefined) {
    const spelling = `label ${shown} is misspelt: write ${meant}`
    if (rightScope === scope || otherScopes.includes(scope)) return spelling
    return meant === name ? explainPlace(name, rightScope) : `${spelling}. ${explainPlace(meant, rightScope)}`
  }
  const stripPrefix = (label: string) => label.slice('skep.'.length)
  const knownNames = [...labelDefinitions.keys()].map(stripPrefix)
  const [closest] = findSimilarNames(stripPrefix(meant), knownNames)
  const hint = closest === undefined ? '' : ` Did you mean skep.${closest}?`
  const page = scope === 'container' ? 'simulated' : 'labels'
  return `unknown label ${shown}.${hint} docs/reference/${page}.md lists the labels of ${owners[scope]}`
}
