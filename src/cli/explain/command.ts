import { Command } from 'commander'
import { type DaemonClient, tolerating } from '../../client/daemon-client.js'
import { groupBy } from '../../env/group-by.js'
import { formatBytes, formatCpus } from '../../model/text/units.js'
import type { Explanation, TaskResponse } from '../../routes/schema/types.js'
import { call } from '../../routes/call.js'
import { formatOption, hostOption, printAs } from '../flags.js'
import { findServices } from '../names/index.js'
import { UnknownName } from '../names/resolve.js'
import { formatTable } from '../table.js'
import { listTasks, newestFirst } from '../../deploy/tasks.js'
import { connect } from '../target.js'

export const explainCommand = new Command('explain')
  .summary('Say why a task runs where it does, or does not run')
  .description(
    `Says where a task runs, or why it does not, and what every node lacks for it. For a service, explains one task for
each reason to wait. If no task waits, explains the newest one.`,
  )
  .argument('<TASK|SERVICE|STACK>')
  .addOption(hostOption())
  .addOption(formatOption('Text for people, or a list of the responses of /skep/v1/tasks/ID/explain'))
  .action(async (name, { format }) => {
    const api = connect()
    const taskIds = await findTasksToExplain(api, name)
    const explanations = await Promise.all(
      taskIds.map((id) => call(api, 'GET /skep/v1/tasks/{id}/explain', { id })),
    )
    printAs(format, explanations, explanations.map(formatExplanation).join('\n\n'))
  })

/**
 * Resolves the name of a task or service to the IDs of the tasks to explain.
 * @throws {Error} if no task or service has this name, or the service has no tasks.
 */
async function findTasksToExplain(api: DaemonClient, name: string): Promise<readonly string[]> {
  let service: readonly string[]
  try {
    service = await findServices(api, name)
  } catch (error) {
    if (!(error instanceof UnknownName) || name.includes('/')) throw error
    const task = await tolerating([404], call(api, 'GET /tasks/{id}', { id: name }))
    if (task === undefined) throw error
    return [task.ID]
  }
  const tasks = await listTasks(api, { service })
  if (tasks.length === 0) throw new Error(`${name} has no tasks`)
  return [...groupBy(tasks, ({ ServiceID }) => ServiceID).values()].flatMap(chooseTasks)
}

const waitingStates: readonly string[] = ['new', 'pending']

/**
 * Chooses which of a service's tasks to explain. Groups the unscheduled tasks by state and error, and picks the oldest
 * of each group. If there are none, picks the newest task that should be running, or else the newest task.
 */
export function chooseTasks(
  tasks: readonly Pick<TaskResponse, 'ID' | 'CreatedAt' | 'DesiredState' | 'Status'>[],
): readonly string[] {
  const sorted = newestFirst(tasks)
  const desired = sorted.filter(({ DesiredState }) => !['shutdown', 'remove'].includes(DesiredState))
  const waiting = new Map<string, string>()
  for (const { ID, Status } of desired) {
    if (waitingStates.includes(Status.State)) waiting.set(`${Status.State} ${Status.Err ?? ''}`, ID)
  }
  if (waiting.size > 0) return [...waiting.values()]
  const newest = desired[0] ?? sorted[0]
  return newest === undefined ? [] : [newest.ID]
}

type NodeVerdict = Explanation['nodes'][number]

/** Formats an explanation as a summary and a table of nodes. */
export function formatExplanation(explanation: Explanation): string {
  const { taskName, summary, strategy, nodes, nodeId, localData } = explanation
  const rows = nodes.map((node) => [
    formatNodeName(node, nodes),
    formatVerdict(node, nodeId),
    `${formatCpus(node.nanoCpus.reserved)} of ${formatCpus(node.nanoCpus.total)}`,
    `${formatBytes(node.memoryBytes.reserved)} of ${formatBytes(node.memoryBytes.total)}`,
    ...(hasGenerics(nodes) ? [formatGenerics(node)] : []),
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
    : [...lines, '', ...formatTable([header, ...rows])].join('\n')
}

/** Returns a node's hostname, and adds its ID if several nodes share the hostname. */
function formatNodeName({ hostname, nodeId }: NodeVerdict, nodes: readonly NodeVerdict[]): string {
  if (hostname === '') return nodeId
  const isShared = nodes.some((other) => other.hostname === hostname && other.nodeId !== nodeId)
  return isShared ? `${hostname} (${nodeId})` : hostname
}

function formatVerdict({ nodeId, fits }: NodeVerdict, taskNodeId: string | undefined): string {
  if (nodeId === taskNodeId) return fits ? 'here' : 'here, no longer fits'
  return fits ? 'fits' : 'no'
}

function hasGenerics(nodes: readonly NodeVerdict[]): boolean {
  return nodes.some(({ genericResources }) => genericResources.length > 0)
}

function formatGenerics({ genericResources }: NodeVerdict): string {
  return genericResources.map(({ kind, reserved, total }) => `${kind} ${reserved} of ${total}`).join(', ')
}
