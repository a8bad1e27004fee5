import {
  drainWithData,
  removeLabel,
  removeNode,
  setAvailability,
  setLabel,
  setRole,
} from '../actions/nodes.js'
import { hostname, isOneHost, nodeAddress, nodes, tasksByNode } from '../api/derived.js'
import { swarm, tables } from '../api/live.js'
import type { Node, Task } from '../api/types.js'
import { usageOfNode, usageOfTask, useUsage } from '../api/usage.js'
import { byName } from '../model/format.js'
import { isActive, slotName } from '../model/slots.js'
import { UsageSection } from '../parts/history.js'
import { ActionButton, ask, mayAdminister, type Action } from '../parts/dialog.js'
import { Fact, Section } from '../parts/layout.js'
import { DiskMeter, listUsageColumns } from '../parts/meter.js'
import { TaskButtons, TaskState } from '../parts/slots.js'
import { Table, type Column } from '../parts/table.js'
import { navigate } from '../router.js'
import { NodeState, formatRole } from './nodes.js'
import { Problems } from '../parts/problems.js'

/** The problems that a service has while it waits for a node. */
const outageKinds = ['service', 'deployment', 'site-down']

const getTaskName = (task: Task) =>
  slotName(tables.service.value.get(task.ServiceID ?? '')?.Spec.Name ?? task.ID, task)

const columns: readonly Column<Task>[] = [
  { title: 'Task', cell: (task) => <a href={`/ui/services/${task.ServiceID ?? ''}`}>{getTaskName(task)}</a> },
  { title: 'State', cell: (task) => <TaskState task={task} /> },
  ...listUsageColumns(({ ID }: Task) => usageOfTask.value.get(ID)),
  { title: 'Look inside', cell: (task) => <TaskButtons task={task} /> },
]

export function NodePage({ id: ref }: { readonly id: string }) {
  const id = nodes.value.find((node) => hostname(node) === ref)?.ID ?? ref
  useUsage({ node: id })
  const node = tables.node.value.get(id)
  if (node === undefined) return <p>This node does not exist. It may have been removed.</p>
  const tasks = (tasksByNode.value.get(id) ?? []).toSorted(
    (a, b) => Number(isActive(b)) - Number(isActive(a)) || byName(getTaskName(a), getTaskName(b)),
  )
  const { Description, Spec, Status } = node
  const used = usageOfNode.value.get(id)
  const labels = Object.entries(Spec.Labels ?? {})
  const problemIds =
    swarm.value?.problems.filter(({ nodeId }) => nodeId === id).map((problem) => problem.id) ?? []
  const stranded = new Set(
    swarm.value?.services.flatMap((state) => (state.awaitedNodeIds?.includes(id) ? state.serviceName : [])),
  )
  return (
    <>
      <header>
        <h1>{hostname(node)}</h1>
        <NodeState node={node} />
        {mayAdminister && <Buttons node={node} />}
      </header>
      <Problems
        matches={({ nodeId, blockedBy = '', kind = '', services }) =>
          nodeId === id ||
          problemIds.includes(blockedBy) ||
          (outageKinds.includes(kind) && services.some((name) => stranded.has(name)))
        }
      />
      <dl class="facts">
        <Fact name="Role">{!isOneHost.value && formatRole(node)}</Fact>
        <Fact name="Address">{nodeAddress(node)}</Fact>
        <Fact name="Message">{Status.Message ?? ''}</Fact>
        <Fact name="Engine">{Description.Engine?.EngineVersion ?? ''}</Fact>
        <Fact name="Platform">
          {[Description.Platform?.OS, Description.Platform?.Architecture].filter(Boolean).join('/')}
        </Fact>
        <Fact name="Disk">{used?.disk && <DiskMeter disk={used.disk} />}</Fact>
      </dl>
      {labels.length > 0 && (
        <Section title="Labels">
          <Table
            label="Labels"
            columns={listLabelColumns(node)}
            rows={labels}
            keyOf={([name]) => name}
            empty=""
          />
        </Section>
      )}
      <UsageSection scope={{ node: id }} current={used} />
      <Section title="Tasks">
        <Table label="Tasks" columns={columns} rows={tasks} keyOf={({ ID }) => ID} empty="It has no tasks." />
      </Section>
    </>
  )
}

function listLabelColumns(node: Node): readonly Column<readonly [string, string]>[] {
  return [
    { title: 'Name', cell: ([name]) => name },
    { title: 'Value', kind: 'wide', cell: ([, value]) => value },
    {
      title: 'Action',
      kind: 'actions',
      cell: ([name]) =>
        mayAdminister && (
          <ActionButton look="quiet" action={removeLabel(node, name)}>
            Remove label
          </ActionButton>
        ),
    },
  ]
}

function Buttons({ node }: { readonly node: Node }) {
  const { Availability, Role } = node.Spec
  const actions: Action[] = []
  if (Availability !== 'active') actions.push(setAvailability(node, 'active'))
  if (Availability !== 'drain') actions.push(setAvailability(node, 'drain'))
  if (Availability === 'active') actions.push(setAvailability(node, 'pause'))
  actions.push(setLabel(node, '', ''))
  // The last manager can be neither demoted nor removed.
  if (!isOneHost.value) {
    if (node.Status.State === 'ready') actions.push(drainWithData(node))
    actions.push(setRole(node, Role === 'manager' ? 'worker' : 'manager'))
    actions.push(removeNode(node, () => navigate('/ui/nodes')))
  }
  return (
    <div class="buttons">
      {actions.map((action) => (
        <button
          key={action.title}
          type="button"
          class={action.verb === 'Remove' ? 'danger' : ''}
          onClick={() => ask(action)}
        >
          {action.verb}
        </button>
      ))}
    </div>
  )
}
