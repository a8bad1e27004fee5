import { computed, signal } from '@preact/signals'
import { getTraits } from '../../../src/model/problems/problem-kinds.js'
import { stackLabel } from '../../../src/model/stacks/stack.js'
import { group } from '../model/group.js'
import { isSettled } from '../model/marks.js'
import { hasFailed, isActive, isInCrashLoop, groupBySlot } from '../model/slots.js'
import { swarm, tables } from './live.js'
import type { Node, Service, ServiceState } from './types.js'

/** Values derived from the tables. Each is computed once, and again only when a table changes. */

export const tasksByService = computed(() => group(tables.task.value.values(), ({ ServiceID }) => ServiceID))
export const tasksByNode = computed(() => group(tables.task.value.values(), ({ NodeID }) => NodeID))

const collator = new Intl.Collator('en', { numeric: true })
export const byName = (a: string, b: string): number => collator.compare(a, b)

export const nodes = computed(() =>
  [...tables.node.value.values()].sort((a, b) => byName(hostname(a), hostname(b))),
)
/** With one host, the pages say nothing of managers, or of the node that has a task or a volume. */
export const isOneHost = computed(() => tables.node.value.size <= 1)
export const services = computed(() =>
  [...tables.service.value.values()].sort((a, b) => byName(serviceName(a), serviceName(b))),
)
export const servicesByStack = computed(() => group(services.value, getStackName))
export const serviceNamed = computed(
  () => new Map(services.value.map((service) => [serviceName(service), service])),
)
/** The names of the services that have an open problem. */
export const troubled = computed(
  () =>
    new Set(
      swarm.value?.problems.flatMap(({ kind, services }) => (getTraits(kind).needsAction ? services : [])),
    ),
)
/** The number of open problems. It leaves out running updates and deployments, because nobody has to act on them. */
export const problemCount = computed(() => {
  const { problems = [], services: states = [] } = swarm.value ?? {}
  const updating = new Set(states.flatMap((state) => (state.state === 'updating' ? state.serviceName : [])))
  return problems.filter(({ kind, services: [name = ''] }) =>
    kind === 'service' ? !updating.has(name) : getTraits(kind).needsAction,
  ).length
})

/** The IDs of the nodes that take no new tasks, because a disk is short of room. */
export const underDiskPressure = computed(() => {
  const { problems = [], acknowledged = [] } = swarm.value ?? {}
  return new Set(
    [...problems, ...acknowledged].flatMap(({ kind, nodeId }) => (kind === 'disk-pressure' ? nodeId : [])),
  )
})

export const stateOf = computed(
  () =>
    new Map((swarm.value?.services ?? []).map((state): [string, ServiceState] => [state.serviceId, state])),
)

/** The states of each stack's services. The status lists the worst first. */
export const statesByStack = computed(() => group(swarm.value?.services ?? [], ({ stackName }) => stackName))

export const slotsOfService = (id: string) =>
  groupBySlot(tasksByService.value.get(id) ?? [], tables.service.value.get(id)?.Spec.Mode)

/** The IDs of the tasks that run at the moment, but whose replica keeps crashing. */
export const crashLooping = computed(() => {
  const unsettled = swarm.value?.services.filter(({ state }) => !isSettled(state)) ?? []
  const slots = unsettled.flatMap(({ serviceId, state }) =>
    slotsOfService(serviceId).filter((slot) => isInCrashLoop(slot, state)),
  )
  return new Set(slots.map(({ current }) => current.ID))
})

export const hostname = ({ ID, Description }: Node): string => Description.Hostname ?? ID
/**
 * The address at which other nodes reach a node. Prefers a manager's advertised one, because its session comes from
 * 127.0.0.1.
 */
export const nodeAddress = ({ Status, ManagerStatus }: Node): string =>
  ManagerStatus?.Addr?.replace(/:\d+$/, '') ?? Status.Addr ?? ''
export const serviceName = ({ ID, Spec }: Service): string => Spec.Name ?? ID
export const getStackName = ({ Spec }: Service): string | undefined => Spec.Labels?.[stackLabel] || undefined

/** Returns a node's name, or its ID if the node no longer exists. */
export function nodeName(id: string | undefined): string {
  if (id === undefined) return '–'
  const node = tables.node.value.get(id)
  return node === undefined ? `${id.slice(0, 12)} (removed)` : hostname(node)
}

export const countNodeTasks = (nodeId: string): number =>
  tasksByNode.value.get(nodeId)?.filter(isActive).length ?? 0

const newest = (objects: Iterable<{ readonly Version: { readonly Index?: number } }>): number => {
  let version = 0
  for (const { Version } of objects) version = Math.max(version, Version.Index ?? 0)
  return version
}

/** Increases when a user changes the swarm, or a node joins or leaves. It ignores tasks, which change constantly. */
export const lastChange = computed(
  () =>
    `${newest(tables.service.value.values())} ${newest(tables.node.value.values())} ` +
    [tables.network, tables.secret, tables.config, tables.service].map((table) => table.value.size).join(' '),
)
/** Increases whenever a task fails. */
export const lastFailure = computed(() =>
  newest([...tables.task.value.values()].filter(({ Status }) => hasFailed(Status.State))),
)

/** The current time, for texts such as "2 min ago". */
export const now = signal(Date.now())
const clockMs = 5000
setInterval(() => (now.value = Date.now()), clockMs)
