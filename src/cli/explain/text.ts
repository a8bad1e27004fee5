import { byteText, cpuText } from '../../model/units.js'
import type { Explanation } from '../../routes/schema/types.js'
import { table } from '../table.js'

type NodeVerdict = Explanation['nodes'][number]

/** Formats an explanation as a summary and a table of nodes. */
export function explanationText(explanation: Explanation): string {
  const { taskName, summary, strategy, nodes, nodeId, localData } = explanation
  const rows = nodes.map((node) => [
    nodeName(node, nodes),
    verdictText(node, nodeId),
    `${cpuText(node.nanoCpus.reserved)} of ${cpuText(node.nanoCpus.total)}`,
    `${byteText(node.memoryBytes.reserved)} of ${byteText(node.memoryBytes.total)}`,
    ...(hasGenerics(nodes) ? [genericText(node)] : []),
    `${node.activeTasks} (${node.activeTasksOfService})`,
    node.reasons.map(({ text }) => text).join('; '),
  ])
  const generics = hasGenerics(nodes) ? ['OTHER RESERVED'] : []
  const header = [
    'NODE',
    'VERDICT',
    'CPUS RESERVED',
    'MEMORY RESERVED',
    ...generics,
    'OTHER TASKS (OF SERVICE)',
    'WHY NOT',
  ]
  const ranking = strategy === 'swarm' ? 'fewest tasks of the service, then fewest tasks' : strategy
  const lines = [
    `${taskName} ${summary}.`,
    ...localData.map((text) => `Its ${text}.`),
    `Nodes are ranked by: ${ranking}.`,
  ]
  return nodes.length === 0
    ? `${lines.join('\n')}\nThere are no nodes.`
    : [...lines, '', ...table([header, ...rows])].join('\n')
}

/** Returns a node's hostname, and adds its ID if several nodes share the hostname. */
function nodeName({ hostname, nodeId }: NodeVerdict, nodes: readonly NodeVerdict[]): string {
  if (hostname === '') return nodeId
  const isShared = nodes.some((other) => other.hostname === hostname && other.nodeId !== nodeId)
  return isShared ? `${hostname} (${nodeId})` : hostname
}

function verdictText({ nodeId: own, fits }: NodeVerdict, nodeId: string | undefined): string {
  if (own === nodeId) return fits ? 'here' : 'here, no longer fits'
  return fits ? 'fits' : 'no'
}

function hasGenerics(nodes: readonly NodeVerdict[]): boolean {
  return nodes.some(({ genericResources }) => genericResources.length > 0)
}

function genericText({ genericResources }: NodeVerdict): string {
  return genericResources.map(({ kind, reserved, total }) => `${kind} ${reserved} of ${total}`).join(', ')
}
