// The scheduler's filters that depend on the tasks that are already placed, such as free memory or used ports. They run
// again for every placement. See `Filter` for the meaning of the fields.
import { formatLimit, limits } from '../../../model/limits.js'
import { formatBytes, formatCpus } from '../../../model/text/units.js'
import { genericCount } from '../../policy/generic-resources.js'
import { computeGenericUse, type NodeInfo } from '../node-info.js'
import type { AffinityTarget, Requirements } from '../requirements.js'
import type { Filter } from './filter.js'

export const resources: Filter = {
  name: 'resources',
  dependsOn: 'load',
  appliesTo: ({ nanoCpus, memoryBytes, generics }) => nanoCpus > 0 || memoryBytes > 0 || generics.size > 0,
  passes: (state, { nanoCpus, memoryBytes, generics }) => {
    if (nanoCpus > state.freeNanoCpus || memoryBytes > state.freeMemoryBytes) return false
    for (const [kind, count] of generics) if (genericCount(state.freeGenerics, kind) < count) return false
    return true
  },
  key: ({ nanoCpus, memoryBytes, generics }) => [nanoCpus, memoryBytes, ...generics],
  summary: (nodes) => `insufficient resources on ${nodes}`,
  explain: (state, { nanoCpus, memoryBytes, generics }) => {
    const texts: string[] = []
    if (nanoCpus > state.freeNanoCpus) {
      const [needs, free, total] = [nanoCpus, state.freeNanoCpus, state.nanoCpus.total].map(formatCpus)
      texts.push(`needs ${needs} CPUs, has ${free} free of ${total}`)
    }
    if (memoryBytes > state.freeMemoryBytes) {
      const [needs, free, total] = [memoryBytes, state.freeMemoryBytes, state.memoryBytes.total].map(
        formatBytes,
      )
      texts.push(`needs ${needs} of memory, has ${free} free of ${total}`)
    }
    for (const { kind, total, free } of computeGenericUse(state)) {
      const count = generics.get(kind) ?? 0
      if (count > free) texts.push(`needs ${count} ${kind}, has ${free} free of ${total}`)
    }
    for (const [kind, count] of generics) {
      if (!state.freeGenerics.has(kind)) texts.push(`needs ${count} ${kind}, has none`)
    }
    return texts
  },
}

export const hostPorts: Filter = {
  name: 'host ports',
  dependsOn: 'load',
  appliesTo: ({ hostPorts: ports }) => ports.length > 0,
  passes: (state, { hostPorts: ports }) => ports.every((port) => !state.usesHostPort(port)),
  key: ({ hostPorts: ports }) => ports,
  summary: (nodes) => `host-mode port already in use on ${nodes}`,
  explain: (state, { hostPorts: ports }, taskName) =>
    ports
      .filter((port) => state.usesHostPort(port))
      .map((port) => {
        const user = [...state.loads].find((load) => load.hostPorts.includes(port))
        return `port ${port} is in use${user === undefined ? '' : ` by ${taskName(user.taskId)}`}`
      }),
}

export const maxReplicas: Filter = {
  name: 'max replicas',
  dependsOn: 'load',
  appliesTo: ({ maxReplicas: limit, serviceId }) => limit > 0 && serviceId !== undefined,
  passes: (state, { maxReplicas: limit, serviceId }) => state.countActive(serviceId) < limit,
  key: ({ maxReplicas: limit, serviceId }) => [limit, serviceId],
  // Docker's exact wording. Unlike other filters' messages, it does not say how many nodes were rejected.
  summary: () => 'max replicas per node limit exceed',
  explain: (state, { maxReplicas: limit, serviceId }) => [
    `runs ${state.countActive(serviceId)} of at most ${limit} tasks of the service`,
  ],
}

/** A full node takes this many successors of its own tasks, so that an update can replace several at a time. */
const successorRoom = 500

export const taskLimit: Filter = {
  name: 'task limit',
  dependsOn: 'load',
  appliesTo: () => true,
  passes: ({ weight }, { isProvisional }) =>
    weight < limits.nodeTasks.max + (isProvisional ? successorRoom : 0),
  key: () => null,
  summary: (nodes) =>
    `limit of ${formatLimit(limits.nodeTasks)} reached on ${nodes}, where large specs count as several`,
  explain: () => [
    `has reached the limit of ${formatLimit(limits.nodeTasks)}, where large specs count as several`,
  ],
}

export const affinity: Filter = {
  name: 'affinity',
  dependsOn: 'load',
  appliesTo: ({ affinity: rules }) => rules.length > 0,
  passes: (state, requirements) =>
    requirements.affinity.every((target) => meetsAffinity(state, target, requirements)),
  key: ({ affinity: rules, serviceId }) => [serviceId, rules.map(({ text }) => text)],
  summary: (nodes) => `affinity not satisfied on ${nodes}`,
  explain: (state, requirements) =>
    requirements.affinity
      .filter((target) => !meetsAffinity(state, target, requirements))
      .map(({ text }) => `runs no task of ${text}`),
}

export const antiAffinity: Filter = {
  name: 'anti-affinity',
  dependsOn: 'load',
  appliesTo: ({ antiAffinity: rules }) => rules.length > 0,
  passes: (state, { antiAffinity: rules }) => rules.every(({ services }) => !state.runsAnyService(services)),
  key: ({ antiAffinity: rules, serviceId }) => [serviceId, rules.map(({ text }) => text)],
  summary: (nodes) => `anti-affinity not satisfied on ${nodes}`,
  explain: (state, { antiAffinity: rules }) =>
    rules
      .filter(({ services }) => state.runsAnyService(services))
      .map(({ text }) => `runs a task of ${text}`),
}

/**
 * Whether the node runs a task of one of the target services. If a service targets itself and none of the targets has a
 * task yet, every node qualifies, because the first task could otherwise never be placed.
 */
export function meetsAffinity(
  state: NodeInfo,
  { services }: AffinityTarget,
  { serviceId }: Requirements,
): boolean {
  if (state.runsAnyService(services)) return true
  if (serviceId === undefined || !services.has(serviceId)) return false
  return ![...services].some((id) => state.neighbours.activeByNode(id).size > 0)
}

export const sharedNetwork: Filter = {
  name: 'shared network',
  dependsOn: 'load',
  appliesTo: ({ sharedNetwork: shared }) => shared !== undefined,
  passes: ({ node }, { sharedNetwork: shared }) => shared?.nodeIds.includes(node.id) !== false,
  key: ({ sharedNetwork: shared }) => shared?.nodeIds,
  summary: (nodes) => `shared network not available on ${nodes}`,
  explain: (_state, { sharedNetwork: shared }) => (shared === undefined ? [] : [shared.text]),
}

export const volumes: Filter = {
  name: 'volumes',
  dependsOn: 'load',
  appliesTo: ({ mounts }) => mounts.length > 0,
  passes: ({ node }, { mounts, volumes: all }) => all.fits(mounts, node),
  key: ({ mounts }) => mounts,
  summary: (nodes) => `cannot fulfill requested CSI volume mounts on ${nodes}`,
  explain: ({ node }, { mounts, volumes: all }) => {
    const texts = all.explain(mounts, node)
    return texts.length > 0 ? texts : ['has not enough cluster volumes for all mounts']
  },
}
