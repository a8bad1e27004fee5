import type { NodeInfo } from '../node-info.js'
import type { AffinityTarget, Requirements } from '../requirements.js'
import type { Filter } from './filter.js'

export const affinity: Filter = {
  name: 'affinity',
  dependsOn: 'load',
  concerns: ({ affinity: wanted }) => wanted.length > 0,
  passes: (state, wanted) => wanted.affinity.every((target) => meetsAffinity(state, target, wanted)),
  key: ({ affinity: wanted, serviceId }) => [serviceId, wanted.map(({ text }) => text)],
  summary: (nodes) => `affinity not satisfied on ${nodes}`,
  explain: (state, wanted) =>
    wanted.affinity
      .filter((target) => !meetsAffinity(state, target, wanted))
      .map(({ text }) => `runs no task of ${text}`),
}

export const antiAffinity: Filter = {
  name: 'anti-affinity',
  dependsOn: 'load',
  concerns: ({ antiAffinity: wanted }) => wanted.length > 0,
  passes: (state, { antiAffinity: wanted }) => wanted.every(({ services }) => !state.hasAnyOf(services)),
  key: ({ antiAffinity: wanted, serviceId }) => [serviceId, wanted.map(({ text }) => text)],
  summary: (nodes) => `anti-affinity not satisfied on ${nodes}`,
  explain: (state, { antiAffinity: wanted }) =>
    wanted.filter(({ services }) => state.hasAnyOf(services)).map(({ text }) => `runs a task of ${text}`),
}

/** With self-affinity, the first task can run on any node. */
export function meetsAffinity(
  state: NodeInfo,
  { services }: AffinityTarget,
  { serviceId }: Requirements,
): boolean {
  if (state.hasAnyOf(services)) return true
  if (serviceId === undefined || !services.has(serviceId)) return false
  return ![...services].some((id) => state.isAnywhere(id))
}
