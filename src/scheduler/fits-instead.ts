import { isOnDataPath } from '../model/data-path.js'
import type { Task } from '../model/objects.js'
import type { View } from '../store/schema.js'
import { ClusterFacts } from './cluster-facts.js'
import { failingFilter } from './filters/index.js'
import { loadOf } from './node-info.js'
import { NodeSet } from './node-set.js'
import { requirementsOf } from './requirements.js'

/**
 * Whether `task` would pass all filters on the node of `old` if `old` were gone. Reads only the nodes and tasks that
 * can change the answer, so it is fast enough for a transaction.
 */
export function fitsInsteadOf(view: View, task: Task, old: Task): boolean {
  const { nodeId = '' } = old
  const facts = new ClusterFacts(view)
  const wanted = requirementsOf(task, facts)
  const stays = ({ id }: Task) => id !== old.id
  const isActive = (other: Task) => stays(other) && loadOf(other)?.active === true

  // Affinity asks whether a service runs anywhere, so one task of each is enough.
  const partners = wanted.affinity
    .flatMap(({ services }) => [...services])
    .flatMap((serviceId) => view.tasks.by('service', serviceId).find(isActive) ?? [])
  const volumeUsers = view.volumes.list().flatMap(({ id }) => view.tasks.by('volume', id))
  const nodes = new NodeSet()
  for (const node of [
    view.nodes.get(nodeId),
    view.nodes.list().find(isOnDataPath),
    ...partners.map((partner) => view.nodes.get(partner.nodeId ?? '')),
  ]) {
    if (node !== undefined) nodes.setNode(node)
  }
  for (const other of [...view.tasks.by('node', nodeId).filter(stays), ...partners]) nodes.setTask(other)
  for (const other of volumeUsers.filter(stays)) facts.volumes.setTask(other)

  const state = nodes.get(nodeId)
  return state !== undefined && failingFilter(state, wanted) === undefined
}
