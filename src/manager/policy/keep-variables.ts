// A stack's stored variables are not part of a release, so a rollback on request leaves their values as they are. Specs
// hold only filled-in texts. So this file compares each earlier text with today's, and recognizes a variable by the
// values that the deployments have recorded for it.
import type { ServiceSpec } from '../../model/spec/index.js'
import { getStackName } from '../../model/stacks/stack.js'
import { distinctLength } from '../../model/stacks/variables.js'
import type { View } from '../../store/store.js'
import {
  editTexts,
  findCurrentSpec,
  holdsPassword,
  listFileTexts,
  listTexts,
  replaceFiles,
  type FileText,
  type SpecText,
} from './spec-texts.js'
import { listDeployments } from './deployments.js'
import { listExpandedVariables, listKnownValues } from './stored-values.js'
import { listVariables } from './variables.js'

/** A stored variable, with all values that it is known to have had. */
interface Variable {
  readonly name: string
  readonly values: readonly string[]
  readonly isPassword: boolean
  /** The newest value that a service has. A rollback must not apply one that was stored but never deployed. */
  readonly deployed: string
}

export interface KeptVariables<S> {
  /** The same object if no variable has changed. */
  readonly spec: S
  /** The variables whose earlier values the spec had. */
  readonly names: readonly string[]
}

/** Gives the earlier specs of one stack's services the deployed values of its stored variables. */
export function keepStackVariables<S extends ServiceSpec>(
  view: View,
  earlier: readonly S[],
): readonly KeptVariables<S>[] {
  const stack = getStackName({ spec: earlier[0] ?? {} })
  if (stack === undefined || listVariables(view, stack).length === 0)
    return earlier.map((spec) => ({ spec, names: [] }))
  const variables = describeVariables(view, stack, earlier)
  const files = view.services.by('stack', stack).flatMap(({ spec }) => listFileTexts(view, spec))
  return earlier.map((spec) => keepInSpec(view, spec, variables, files))
}

/** Like `keepStackVariables`, for one service. */
export function keepVariables<S extends ServiceSpec>(view: View, earlier: S): KeptVariables<S> {
  return keepStackVariables(view, [earlier])[0] ?? { spec: earlier, names: [] }
}

export const describeKept = (names: readonly string[]): string => `keeps the stored ${names.join(', ')}`

/** Returns the former values of a stack's stored passwords that none of its services has any longer. */
export function listRetiredPasswords(view: View, stack: string): readonly string[] {
  const passwords = listExpandedVariables(view, stack).filter(({ name, value }) => holdsPassword(name, value))
  const known = listKnownValues(view, stack)
  const former = passwords.flatMap(({ name }) => known.get(name)?.slice(1) ?? [])
  const runningText = former.length === 0 ? '' : joinTexts(view, stack)
  return former.filter((value) => value.length >= distinctLength && !runningText.includes(value))
}

function joinTexts(view: View, stack: string): string {
  const texts = view.services.by('stack', stack).flatMap(({ spec }) => [...listTexts(view, spec).values()])
  return texts.map(({ text }) => text).join('\0')
}

function describeVariables(view: View, stack: string, earlier: readonly ServiceSpec[]): readonly Variable[] {
  const stored = listExpandedVariables(view, stack)
  const known = listKnownValues(view, stack)
  const currentValues = new Set(stored.map(({ value }) => value))
  const runningText = joinTexts(view, stack)

  // A password may have come from `.env` before it was first stored. The place that now has it reveals the old one.
  const replacements = earlier.flatMap((spec) => {
    const current = listTexts(view, findCurrentSpec(view, spec))
    return [...listTexts(view, spec).values()].flatMap(({ place, password }) =>
      password === undefined || currentValues.has(password.value)
        ? []
        : { old: password.value, now: current.get(place)?.password?.value },
    )
  })

  return stored.map(({ name, value }) => {
    const isPassword = holdsPassword(name, value)
    const unstored = isPassword ? replacements.filter(({ now }) => now === value).map(({ old }) => old) : []
    const values = [...new Set([value, ...(known.get(name) ?? []), ...unstored])]
    const deployed = values.find((one) => runningText.includes(one)) ?? value
    return { name, values, isPassword, deployed }
  })
}

/** @param files those that the stack's services mount now. */
function keepInSpec<S extends ServiceSpec>(
  view: View,
  earlier: S,
  variables: readonly Variable[],
  files: readonly FileText[],
): KeptVariables<S> {
  const currentSpec = findCurrentSpec(view, earlier)
  const current = listTexts(view, currentSpec)
  const renamed = listRenamed(view, currentSpec, current)
  const names = new Set<string>()
  const keep = (kept: readonly Variable[]) => {
    for (const { name } of kept) names.add(name)
    return kept.length > 0
  }

  const edited = editTexts(earlier, (old) => {
    const now = current.get(old.place)?.text
    if (now === old.text) return now
    if (now !== undefined && keep(explainDifference(old, now, variables, renamed))) return now
    // The release has changed or removed this text, so only a password within it is replaced.
    return variables.reduce((text, variable) => {
      const renewed = renewPassword(old, text, variable, variables)
      if (renewed !== text) keep([variable])
      return renewed
    }, old.text)
  })

  const replacements = new Map<string, FileText>()
  const ownFiles = listFileTexts(view, currentSpec)
  for (const old of listFileTexts(view, earlier)) {
    // A service that the rollback creates again gets the file that the others have.
    const now = [...ownFiles, ...files].find(({ place }) => place === old.place)
    if (
      now !== undefined &&
      now.text !== old.text &&
      keep(explainDifference(old, now.text, variables, renamed))
    )
      replacements.set(old.id, now)
  }
  if (names.size === 0) return { spec: earlier, names: [] }
  return { spec: replaceFiles(edited, replacements), names: [...names].sort() }
}

/** Returns the stored variables that a service uses under another name, as in `POOL: ${WORKERS}`. */
function listRenamed(view: View, spec: ServiceSpec, texts: ReadonlyMap<string, SpecText>): readonly string[] {
  const { serviceVariables = [] } = listDeployments(view, getStackName({ spec })).at(-1) ?? {}
  const { groups = [] } = serviceVariables.find(({ serviceName }) => serviceName === spec.Name) ?? {}
  return groups
    .filter(({ origin, envFile }) => origin === 'store' && envFile === undefined)
    .flatMap(({ names }) => names)
    .filter((name) => !texts.has(`variable ${name}`))
}

/**
 * Returns the variables whose changes turn the earlier text into the current one. Empty if something else has changed.
 * @param renamed these count even if their values are short.
 */
function explainDifference(
  { place, text: old }: SpecText,
  now: string,
  variables: readonly Variable[],
  renamed: readonly string[],
): readonly Variable[] {
  const namesake = variables.find(({ name, values }) => place === `variable ${name}` && values.includes(now))
  if (namesake !== undefined) return [namesake]

  const candidates = variables.filter(
    ({ name, values, isPassword }) =>
      values.length > 1 &&
      (isPassword || renamed.includes(name) || values.some(({ length }) => length >= distinctLength)),
  )
  const occurring = candidates
    .flatMap(({ values }) => values)
    .filter((value) => value !== '' && (old.includes(value) || now.includes(value)))
    .sort((a, b) => b.length - a.length)

  // Walks through both texts. Wherever each has a value of the same variable, it skips both values.
  const changed = new Set<Variable>()
  let [oldAt, nowAt] = [0, 0]
  while (occurring.length > 0 && oldAt < old.length && nowAt < now.length) {
    const before = occurring.find((value) => old.startsWith(value, oldAt))
    const after = occurring.find((value) => now.startsWith(value, nowAt))
    if (before !== undefined && after !== undefined && before !== after) {
      const variable = candidates.find(({ values }) => values.includes(before) && values.includes(after))
      if (variable === undefined) return []
      changed.add(variable)
      oldAt += before.length
      nowAt += after.length
    } else if (old[oldAt++] !== now[nowAt++]) return []
  }
  return old.slice(oldAt) === now.slice(nowAt) ? [...changed] : []
}

/**
 * Replaces the former values of a stored password. A word such as `postgres` may also be the name of a user or a host,
 * so it is replaced only where a password belongs.
 */
function renewPassword(
  { password }: SpecText,
  text: string,
  variable: Variable,
  all: readonly Variable[],
): string {
  const { values, deployed, isPassword } = variable
  if (!isPassword) return text
  // A value that two variables have had, such as `change-me`, does not tell which of them the text has used.
  const isOwn = (value: string) => all.every((other) => other === variable || !other.values.includes(value))
  const former = values
    .slice(values.indexOf(deployed) + 1)
    .filter((value) => value !== '' && text.includes(value) && isOwn(value))
  if (password !== undefined && former.includes(password.value))
    return password.before + deployed + password.after
  // The new password may extend the old one, so its own occurrences are left out of the search.
  const random = former.filter((value) => value.length >= distinctLength && /[\d@]/.test(value))
  const found = random.find((value) => !(text.includes(deployed) && deployed.includes(value)))
  return found === undefined ? text : text.split(found).join(deployed)
}
