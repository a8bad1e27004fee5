import { clusterOf } from '../../../model/cluster-of.js'
import { localMountsIn } from '../../../model/local-volumes.js'
import type { Service, Task } from '../../../model/objects.js'
import { placementOf } from '../../../model/placement.js'
import type { View } from '../../../store/schema.js'
import { followsData } from '../../data/mounts.js'
import type { ReplicatedView } from './plan.js'

/** Reads the inputs of `planReplicated` from the store. @param tasks all tasks of the service. */
export function replicatedView(view: View, { spec }: Service, tasks: readonly Task[]): ReplicatedView {
  const { strategy = placementOf(clusterOf(view)?.spec.Labels).strategy } = placementOf(spec.Labels)
  const hasLocalData = localMountsIn(spec).length > 0 && tasks.some((task) => followsData(view, task))
  return { nodeOf: (id) => view.nodes.get(id), strategy, hasLocalData }
}
