import { getCluster } from '../../model/cluster/cluster-of.js'
import type { View } from '../../store/schema.js'

/** Whether the other managers could elect a leader if this node were lost. */
export function hasQuorumWithout(view: View, nodeId: string): boolean {
  const managers = view.nodes.unsorted().filter(({ role }) => role === 'manager')
  if (!managers.some(({ id }) => id === nodeId)) return true
  const survivors = managers.filter(({ id, status }) => id !== nodeId && status.state !== 'down')
  if (2 * survivors.length > managers.length) return true
  // The bucket votes only beside two managers, so it gives one survivor the majority if its last try has worked.
  const checks = getCluster(view)?.bucketWitness?.checks ?? []
  const canUseBucket = (id: string) =>
    checks.some((check) => check.nodeId === id && check.error === undefined)
  return managers.length === 2 && survivors.some(({ id }) => canUseBucket(id))
}
