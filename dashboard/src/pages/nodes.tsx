import { hostname, isStale, nodeAddress, nodes, underDiskPressure, countNodeTasks } from '../api/derived.js'
import type { Node } from '../api/types.js'
import { usageOfNode, useUsage } from '../api/usage.js'
import type { Mark } from '../model/marks.js'
import { UsageWarnings } from '../parts/missing.js'
import { Filter, matchesFilter } from '../parts/filter.js'
import { State } from '../parts/mark.js'
import { DiskMeter, listUsageColumns } from '../parts/meter.js'
import { Table, type Column } from '../parts/table.js'

/** Returns the icon and text that show whether a node accepts tasks, and if not, why. */
export function nodeState({ ID, Status, Spec }: Node): { readonly mark: Mark; readonly text: string } {
  // Only a leader notices that a node has died.
  if (isStale.value && Status.State === 'ready') return { mark: 'off', text: 'unknown' }
  if (Status.State === 'disconnected') return { mark: 'wait', text: Status.State }
  if (Status.State !== 'ready') return { mark: 'fail', text: Status.State }
  if (underDiskPressure.value.has(ID)) return { mark: 'fail', text: 'low on disk space' }
  if (Spec.Availability === 'drain') return { mark: 'off', text: 'drained' }
  if (Spec.Availability === 'pause') return { mark: 'pause', text: 'paused' }
  return { mark: 'ok', text: 'ready' }
}

export function formatRole({ Spec, ManagerStatus }: Node): string {
  if (ManagerStatus === undefined) return Spec.Role ?? 'worker'
  return ManagerStatus.Leader === true && !isStale.value ? 'manager, leader' : 'manager'
}

export function NodeState({ node }: { readonly node: Node }) {
  const { mark, text } = nodeState(node)
  return <State mark={mark}>{text}</State>
}

const columns: readonly Column<Node>[] = [
  { title: 'Node', cell: (node) => <a href={`/ui/nodes/${node.ID}`}>{hostname(node)}</a> },
  { title: 'State', cell: (node) => <NodeState node={node} /> },
  { title: 'Role', needsHosts: true, cell: formatRole },
  { title: 'Tasks', kind: 'number', cell: ({ ID }) => countNodeTasks(ID) },
  ...listUsageColumns(({ ID }: Node) => usageOfNode.value.get(ID)),
  { title: 'Disk', kind: 'usage', cell: ({ ID }) => <DiskMeter disk={usageOfNode.value.get(ID)?.disk} /> },
  { title: 'Address', cell: nodeAddress },
]

export function NodesPage() {
  useUsage()
  const found = nodes.value.filter((node) =>
    matchesFilter(
      hostname(node),
      nodeState(node).text,
      formatRole(node),
      ...Object.entries(node.Spec.Labels ?? {}).map(([name, value]) => `${name}=${value}`),
    ),
  )
  return (
    <>
      <header>
        <h1>Nodes</h1>
        <Filter label="Filter by name, state, role or label" />
      </header>
      <Table label="Nodes" columns={columns} rows={found} keyOf={({ ID }) => ID} empty="No node matches." />
      <UsageWarnings />
    </>
  )
}
