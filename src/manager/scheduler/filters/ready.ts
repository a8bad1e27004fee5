import type { Node } from '../../../model/objects.js'
import type { Filter } from './filter.js'

export const ready: Filter = {
  name: 'ready',
  dependsOn: 'node',
  concerns: () => true,
  passes: ({ node }) => isReady(node),
  key: () => null,
  summary: (nodes) => `${nodes} not available for new tasks`,
  explain: ({ node: { status, spec } }) => {
    if (status.state === 'ready') return [`availability is ${spec.Availability ?? 'active'}`]
    return [status.message === '' ? `is ${status.state}` : `is ${status.state}: ${status.message}`]
  },
}

export function isReady(node: Node): boolean {
  return node.status.state === 'ready' && (node.spec.Availability ?? 'active') === 'active'
}
