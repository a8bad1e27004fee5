// The values that a stack's stored variables have now, and those that its deployments have used.
import { expandStoredVariables } from '../../compose/stored-variables.js'
import { getOrInsert } from '../../env/maps.js'
import type { StackVariable } from '../../model/objects.js'
import type { View } from '../../store/store.js'
import { listDeployments } from './deployments.js'
import { listVariables } from './variables.js'

export interface ExpandedVariable extends StackVariable {
  /** The stored text, if it refers to other variables. `value` then has them filled in. */
  readonly template?: string
}

/** Like `listVariables`, but fills in their references to each other. */
export function listExpandedVariables(view: View, stack: string): readonly ExpandedVariable[] {
  const variables = listVariables(view, stack).map(withTemplate)
  const expansions = expandStoredVariables(variables)
  return variables.map((variable) => ({ ...variable, value: expansions.get(variable.name)?.value ?? '' }))
}

export function withTemplate(variable: StackVariable): ExpandedVariable {
  return variable.isTemplate ? { ...variable, template: variable.value } : variable
}

/** Returns the values of each variable, newest first. It includes removed variables that a deployment has used. */
export function listKnownValues(view: View, stack: string): ReadonlyMap<string, readonly string[]> {
  const known = new Map<string, Set<string>>()
  const add = (name: string, value: string) => getOrInsert(known, name, () => new Set()).add(value)
  const variables = listExpandedVariables(view, stack)
  for (const { name, value } of variables) add(name, value)
  for (const { storedValues = {} } of listDeployments(view, stack).toReversed()) {
    for (const [name, value] of Object.entries(storedValues)) add(name, value)
  }
  for (const { name, formerValues } of variables) {
    for (const value of formerValues) add(name, value)
  }
  return new Map([...known].map(([name, values]) => [name, [...values]]))
}
