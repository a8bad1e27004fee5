import { BlockList, isIP } from 'node:net'
import { tryOr } from '../../env/expected-errors.js'
import { ownValue } from '../../env/own.js'
import type { Node } from '../objects.js'
import { hasKey, labelInKey, parseConstraint, valueSatisfies, type Constraint } from './parse-constraint.js'
import type { TaskSpec, ServiceSpec } from '../spec/index.js'

/** The parts of a node that constraints can use. */
export type ConstrainedNode = Pick<Node, 'id' | 'spec' | 'role' | 'description' | 'status'>

/** Parses stored constraints. An old store may hold an invalid one. All constraints are then ignored, as in Docker. */
export function parseStoredConstraints(placement: TaskSpec['Placement']): readonly Constraint[] {
  return tryOr([], () => (placement?.Constraints ?? []).map(parseConstraint))
}

/** Returns the node IDs and host names, in lower case, that a service's `==` constraints name. */
export function listRequiredNodes(
  { TaskTemplate: task }: ServiceSpec,
  keys: readonly string[] = ['node.id', 'node.hostname'],
): readonly string[] {
  return parseStoredConstraints(task?.Placement)
    .filter((constraint) => constraint.operator === '==' && keys.some((key) => hasKey(constraint, key)))
    .map(({ value }) => value.toLowerCase())
}

/** Whether the node satisfies all constraints. The comparison ignores case, and does not support patterns. */
export function nodeMatches(constraints: readonly Constraint[], node: ConstrainedNode): boolean {
  return constraints.every((constraint) => matchesConstraint(constraint, node))
}

/** Whether the node satisfies one constraint. An unknown key never matches, not even with `!=`. */
export function matchesConstraint(constraint: Constraint, node: ConstrainedNode): boolean {
  const actual = constrainedValue(constraint.key, node)
  if (actual === undefined) return false
  if (hasKey(constraint, 'node.ip')) return matchesAddress(constraint, actual)
  return valueSatisfies(constraint, actual)
}

/** Returns the node's value for a constraint key: '' if it has none (so `!=` matches), undefined for an unknown key. */
export function constrainedValue(key: string, node: ConstrainedNode): string | undefined {
  const nodeLabel = labelInKey(key, 'node')
  if (nodeLabel !== undefined) return ownValue(node.spec.Labels, nodeLabel) ?? ''
  const engineLabel = labelInKey(key, 'engine')
  if (engineLabel !== undefined) return ownValue(node.description?.Engine?.Labels, engineLabel) ?? ''
  switch (key.toLowerCase()) {
    case 'node.id':
      return node.id
    case 'node.hostname':
      return node.description?.Hostname ?? ''
    case 'node.ip':
      return node.status.addr
    case 'node.role':
      return node.role
    case 'node.platform.os':
      return node.description?.Platform?.OS ?? ''
    case 'node.platform.arch':
      return node.description?.Platform?.Architecture ?? ''
    default:
      return undefined
  }
}

/** Evaluates a `node.ip` constraint, whose value is an address or a subnet. An invalid value never matches. */
function matchesAddress({ operator, value }: Constraint, address: string): boolean {
  const subnet = parseSubnet(value)
  if (subnet === undefined) return false
  const family = isIP(address)
  const isInside = family !== 0 && subnet.check(address, family === 4 ? 'ipv4' : 'ipv6')
  return operator === '==' ? isInside : !isInside
}

function parseSubnet(text: string): BlockList | undefined {
  const [network = '', prefix, ...rest] = text.split('/')
  const family = isIP(network)
  if (family === 0 || prefix === '' || rest.length > 0) return undefined
  const maxBits = family === 4 ? 32 : 128
  const bits = prefix === undefined ? maxBits : Number(prefix)
  if (!Number.isInteger(bits) || bits < 0 || bits > maxBits) return undefined
  const subnet = new BlockList()
  subnet.addSubnet(network, bits, family === 4 ? 'ipv4' : 'ipv6')
  return subnet
}
