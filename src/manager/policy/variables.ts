import { byText } from '../../env/order.js'
import type { StackVariable } from '../../model/objects.js'
import type { View } from '../../store/store.js'

/**
 * Returns the stored variables that a deployment of the stack reads, sorted by name. A copy with data also has those
 * of its original, because its database has the same password.
 */
export function listVariables(view: View, stack: string): readonly StackVariable[] {
  const copy = view.stackCopies.get(stack)
  const inherited = copy === undefined || copy.isEmpty ? [] : view.variables.by('stack', copy.original)
  const byName = new Map([...inherited, ...view.variables.by('stack', stack)].map((one) => [one.name, one]))
  return [...byName.values()].sort(byText(({ name }) => name))
}
