// Fills in the references between a stack's stored variables, such as `${DB_PASSWORD}` in `DATABASE_URL`.
import { errorText } from '../model/errors.js'
import { formatLimit, limits } from '../model/limits.js'
import type { StoredVariable } from '../model/stacks/variables.js'
import { interpolate, type Lookup, type Use } from './interpolate.js'
import { ComposeError } from './positions.js'
import { toVariable, type Variable } from './variable-uses.js'

export interface Expansion {
  readonly value: string
  /** The variables that the value was made from. */
  readonly references: readonly string[]
  /** Those of them that are unset, and have no default. */
  readonly unset: readonly { readonly name: string; readonly use: Use }[]
  /** Says why the value is unusable. */
  readonly failure?: string
  /** Set if no variable from outside could mend that. */
  readonly isInvalid?: true
}

/** A cycle, or too much text. */
class InvalidReferences extends Error {}

/** @param outer finds the variables that take precedence over the stored ones. */
export function expandStoredVariables(
  stored: readonly StoredVariable[],
  outer: Lookup = () => undefined,
): ReadonlyMap<string, Expansion> {
  const byName = new Map(stored.map((variable) => [variable.name, variable]))
  const expanded = new Map<string, Expansion>()
  const begun = new Set<string>()
  let insertedLength = 0

  function findValue(name: string): string | undefined {
    const variable = byName.get(name)
    const value = outer(name) ?? (variable && expand(variable).value)
    insertedLength += value?.length ?? 0
    if (insertedLength <= limits.storedVariableBytes.max) return value
    throw new InvalidReferences(
      `its references exceed the limit of ${formatLimit(limits.storedVariableBytes)}`,
    )
  }

  function fillIn(template: string): Expansion {
    const references = new Set<string>()
    const unset: Expansion['unset'][number][] = []
    const lookup: Lookup = (name) => {
      references.add(name)
      return findValue(name)
    }
    try {
      const value = interpolate(template, lookup, (name, use) => unset.push({ name, use }))
      return { value, references: [...references], unset }
    } catch (error) {
      const failed = { value: template, references: [...references], unset, failure: errorText(error) }
      return error instanceof InvalidReferences ? { ...failed, isInvalid: true } : failed
    }
  }

  function expand({ name, value, template }: StoredVariable): Expansion {
    const known = expanded.get(name)
    if (known !== undefined) return known
    if (begun.has(name)) throw new InvalidReferences(`it refers to itself through ${name}`)
    begun.add(name)
    const expansion = template === undefined ? { value, references: [], unset: [] } : fillIn(template)
    expanded.set(name, expansion)
    return expansion
  }

  return new Map(stored.map((variable) => [variable.name, expand(variable)]))
}

/** Returns the stored variables as a deployment uses them. @param outer see `expandStoredVariables`. */
export function findStoredVariables(
  stored: readonly StoredVariable[],
  outer?: Lookup,
): ReadonlyMap<string, Variable> {
  const variables = new Map<string, Variable>()
  for (const [name, { value, references, unset, failure }] of expandStoredVariables(stored, outer)) {
    const missing = unset.find(({ use }) => use !== 'guarded')
    let reason = failure
    if (missing !== undefined) reason ??= `it refers to ${missing.name}, which is not set: store that too`
    const refusal = reason === undefined ? undefined : new ComposeError(`stored variable ${name}: ${reason}`)
    variables.set(name, { ...toVariable(value, 'store'), references, refusal })
  }
  return variables
}
