// The one rule for variables: finds the changes of a service's values that nobody has asked for. See
// docs/environment.md.
import { distinctLength, hasValue } from '../../model/stacks/variables.js'
import type { Baseline, Origins } from './variable-records.js'

/**
 * `lost`: the variable had a value. `unstored`: only the ignored `.env` has it. `replaced`: a local value would take the
 * place of the stored one. `added`: an env file that the last deployment lacked brings it. `overridden`: the service
 * runs on a local value, and would get an older stored one. `unset`: it had a value from the shell. `unpassed`: it is
 * stored, but its env file no longer passes it on. `foreign`: the untracked env file of another checkout would change it.
 */
export type ChangeKind =
  | 'lost'
  | 'unset'
  | 'unpassed'
  | 'foreign'
  | 'unstored'
  | 'replaced'
  | 'added'
  | 'overridden'

export interface VariableChange {
  readonly kind: ChangeKind
  readonly name: string
}

/** The texts of a spec. */
export interface SpecValues {
  readonly environment: ReadonlyMap<string, string>
  /** By their place. See `listTexts`. */
  readonly texts: ReadonlyMap<string, string>
}

export interface StoredValues {
  readonly value: string
  /** It includes `value`. */
  readonly knownValues: readonly string[]
  readonly updatedAtMs: number
}

export interface ServiceFacts {
  /** Absent for the first deployment of a stack. */
  readonly before: Baseline | undefined
  readonly now: Origins
  /** See `VariableReport.isComplete`. */
  readonly isComplete: boolean
  /** Empty for a new service. */
  readonly running: SpecValues
  readonly next: SpecValues
  readonly stored: ReadonlyMap<string, StoredValues>
  readonly isCopy: boolean
}

export function findUnaskedChanges(facts: ServiceFacts): readonly VariableChange[] {
  const { before, now, running, isComplete } = facts
  const changes = new Map<string, VariableChange>()
  const judgeEach = (names: Iterable<string>, judge: typeof judgeNamed) => {
    for (const name of new Set(names)) {
      const kind = judge(name, facts)
      if (kind !== undefined && !changes.has(name)) changes.set(name, { kind, name })
    }
  }
  judgeEach(now.named.keys(), judgeNamed)
  judgeEach(now.passed.keys(), judgePassed)
  judgeEach(running.environment.keys(), isComplete ? judgeVanished : judgeFilledIn)
  // A removed stack has no spec, so only the record tells its variables.
  if (isComplete) judgeEach(before?.passed.keys() ?? [], judgeVanished)
  else judgeEach(before?.named.keys() ?? [], judgeFilledIn)
  judgeEach([...now.passed.keys(), ...(before?.passed.keys() ?? [])], judgeUntracked)
  return [...changes.values()]
}

/** Judges a variable that the Compose files name, as in `${NAME:-default}`. */
function judgeNamed(name: string, facts: ServiceFacts): ChangeKind | undefined {
  const { before, now, stored, isCopy } = facts
  const origin = now.named.get(name)
  if (origin === 'store') return wasOverridden(name, facts) ? 'overridden' : undefined
  if (hasValue(origin)) return stored.has(name) ? 'replaced' : undefined
  if (hadValue(name, facts)) {
    if (facts.isComplete && before?.namesFromShell.has(name)) return 'unset'
    return origin === 'ignored' ? 'unstored' : 'lost'
  }

  // `.env` may hold a colleague's settings, or a value that the user has forgotten to store. If the stack has done
  // without the variable, it goes on so. Otherwise only the user knows.
  const didWithout = before?.named.has(name) === true || before?.knows === 'names' || isCopy
  return origin === 'ignored' && !didWithout ? 'unstored' : undefined
}

function hadValue(name: string, { before, running, next }: ServiceFacts): boolean {
  if (before === undefined) return false
  const origin = before.named.get(name) ?? before.passed.get(name)?.origin
  if (origin !== undefined) return hasValue(origin)
  if (before.namesInStack.has(name)) return true
  // Without a record, the environment is the only evidence.
  const value = running.environment.get(name)
  return before.knows === 'nothing' && Boolean(value) && value !== next.environment.get(name)
}

/** Judges a variable that an `env_file` passes on. */
function judgePassed(name: string, facts: ServiceFacts): ChangeKind | undefined {
  const { before, now, running, next, stored, isCopy } = facts
  const { origin, envFile = '' } = now.passed.get(name) ?? {}
  const earlier = before?.passed.get(name)?.origin ?? before?.named.get(name)
  const runningValue = running.environment.get(name)
  if (origin === 'ignored') return before === undefined && !isCopy ? 'unstored' : undefined
  if (origin === 'none') return hasValue(earlier) || runningValue ? 'lost' : undefined
  if (origin === 'store') return wasOverridden(name, facts) ? 'overridden' : undefined

  // A service's own env file may give a name such as `PORT` another value than the stored one, if it always has.
  const variable = stored.get(name)
  if (variable !== undefined && next.environment.get(name) !== variable.value) {
    const runsStoredValue = runningValue !== undefined && variable.knownValues.includes(runningValue)
    if (before?.passed.get(name)?.origin === 'store' || runsStoredValue) return 'replaced'
  }
  const isNewFile = before?.absentEnvFiles.includes(envFile) === true
  return stored.size > 0 && isNewFile && runningValue !== next.environment.get(name) ? 'added' : undefined
}

/** Judges a variable that the service had, and that may be gone. It may go if it was deleted from its source. */
function judgeVanished(name: string, facts: ServiceFacts): ChangeKind | undefined {
  const { before, now, running, next, stored } = facts
  if (before === undefined || next.environment.has(name) || now.absentEnvFiles.length === 0) return undefined
  let kind: ChangeKind = stored.has(name) ? 'unpassed' : 'lost'
  if (now.passed.get(name)?.origin === 'ignored') kind = 'unstored'
  const earlier = before.passed.get(name)
  if (earlier === undefined) {
    // Without origins, any variable may have come from the absent file.
    return before.knows !== 'origins' && running.environment.get(name) ? kind : undefined
  }
  if (!hasValue(earlier.origin)) return undefined
  if (earlier.origin === 'store' && !stored.has(name)) return undefined
  const isFileThere =
    !now.absentEnvFiles.includes(earlier.envFile) &&
    [...now.passed.values()].some(({ envFile }) => envFile === earlier.envFile)
  return isFileThere ? undefined : kind
}

/**
 * Judges a variable of an env file that Git does not track. If this checkout has deployed the running values, a
 * difference is an edit. Otherwise the file may be for development, or out of date.
 */
function judgeUntracked(name: string, facts: ServiceFacts): ChangeKind | undefined {
  const { before, now, running, next, stored } = facts
  if (before === undefined || stored.size === 0) return undefined
  const { envFiles, checkoutIds } = now.untracked
  if (checkoutIds.some((id) => before.untracked.checkoutIds.includes(id))) return undefined
  const [earlier, passed] = [before.passed.get(name), now.passed.get(name)]
  if (!envFiles.some((path) => path === earlier?.envFile || path === passed?.envFile)) return undefined
  if (passed?.origin === 'store') return undefined

  const [runningValue, nextValue] = [running.environment.get(name), next.environment.get(name)]
  if (passed === undefined) {
    // The Compose file may have taken the variable over, or somebody has removed it from the store.
    const wasRemoved = earlier?.origin === 'store' && !stored.has(name)
    return nextValue === undefined && hasValue(earlier?.origin) && !wasRemoved ? 'foreign' : undefined
  }
  if (runningValue === undefined) {
    const isAdded = earlier === undefined && before.untracked.envFiles.includes(passed.envFile)
    return isAdded ? 'foreign' : undefined
  }
  return [runningValue, withRotations(runningValue, facts)].includes(nextValue ?? '') ? undefined : 'foreign'
}

/** Updates the stored values in a text, because an env file may refer to a password that somebody has rotated. */
function withRotations(text: string, { now, stored }: ServiceFacts): string {
  let result = text
  for (const name of now.named.keys()) {
    const { value = '', knownValues = [] } = stored.get(name) ?? {}
    const former = knownValues.find((known) => known !== '' && known !== value && result.includes(known))
    if (former !== undefined) result = result.split(former).join(value)
  }
  return result
}

/** Judges a variable of a client that has filled in its variables elsewhere. Only the specs show what has changed. */
function judgeFilledIn(name: string, facts: ServiceFacts): ChangeKind | undefined {
  const { before, now, running, next, stored } = facts
  if (now.named.has(name)) return undefined
  const passed = before?.passed.get(name)
  const origin = passed?.origin ?? before?.named.get(name)
  const [runningValue, nextValue] = [running.environment.get(name), next.environment.get(name)]
  const variable = stored.get(name)

  const wasRemoved = origin === 'store' && variable === undefined
  const isGone = nextValue === '' || (nextValue === undefined && passed !== undefined && !wasRemoved)
  if (runningValue && hasValue(origin) && isGone) return 'lost'
  if (variable === undefined) return undefined

  const { value, knownValues } = variable
  const runsStoredValue = runningValue !== undefined && knownValues.includes(runningValue)
  if (runsStoredValue && nextValue !== undefined && nextValue !== runningValue && nextValue !== value)
    return 'replaced'
  if (!hasValue(origin)) return undefined

  // The value may be part of another text, such as a URL. That text may switch to another stored variable.
  const wanted = [value, ...[...now.named.keys()].flatMap((other) => stored.get(other)?.value ?? [])]
  for (const [place, text] of running.texts) {
    const nextText = next.texts.get(place)
    const used = knownValues.find((known) => known.length >= distinctLength && text.includes(known))
    if (used === undefined || nextText === undefined) continue
    if (![used, ...wanted].some((one) => nextText.includes(one))) return 'replaced'
  }
  return undefined
}

/** Before cluster version 4, a local value took precedence. The stored one may then be long out of date. */
function wasOverridden(name: string, { before, running, next, stored }: ServiceFacts): boolean {
  const variable = stored.get(name)
  if (before?.knows !== 'names' || variable === undefined) return false
  if (variable.updatedAtMs > before.deployedAtMs) return false
  const runningValue = running.environment.get(name)
  if (runningValue !== undefined && next.environment.get(name) === variable.value)
    return runningValue !== variable.value
  const hasStoredValue = ({ texts }: SpecValues) =>
    [...texts.values()].some((text) => text.includes(variable.value))
  return before.named.has(name) && running.texts.size > 0 && hasStoredValue(next) && !hasStoredValue(running)
}
