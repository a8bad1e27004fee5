// With the label `skep.update.errors`, an update holds after its first new task, the canary. The HTTP proxies count the
// canary's errors and those of the old tasks, and the comparison gives the verdict that this file applies.
import type { Service, Task } from '../../../model/objects.js'
import { servesAsDesired } from '../../../model/tasks/task-predicates.js'
import { awaitsVerdict } from '../../../model/services/update-state.js'
import type { View } from '../../../store/schema.js'
import type { Tx } from '../../../store/transaction.js'
import { isTaskDirty } from '../dirty.js'
import { updateRules } from '../spec.js'
import { failUpdate } from './failure.js'

export interface CanaryVerdict {
  /** `in doubt`: the canary has more errors than the old version, but not significantly more. A person must decide. */
  readonly kind: 'passed' | 'failed' | 'in doubt' | 'not judged'
  readonly reason: string
}

/** Returns the new tasks that get requests while the update awaits its verdict. */
export function listCanaries(view: View, service: Service): readonly Task[] {
  if (!awaitsVerdict(service)) return []
  return view.tasks
    .by('service', service.id)
    .filter((task) => servesAsDesired(task) && !isTaskDirty(service, task, view.nodes.get(task.nodeId)))
}

/** Lets the update go on, pauses it, or applies its failure action. */
export function applyVerdict(tx: Tx, service: Service, { kind, reason }: CanaryVerdict): void {
  const { id, updateStatus: status } = service
  if (status === undefined || !awaitsVerdict(service)) return
  if (kind === 'passed' || kind === 'not judged' || updateRules(service).failureAction === 'continue') {
    tx.update('services', id, { updateStatus: { ...status, verdict: `${kind}: ${reason}` } })
    return
  }
  const text = `its canary ${kind === 'failed' ? 'failed' : 'stays in doubt'}: ${reason}`
  const cause = { kind: 'canary', serviceName: service.spec.Name, text } as const
  const why = `because ${reason}`
  if (kind === 'failed') return failUpdate(tx, service, cause, { reason: why, rollbackReason: why })
  const message = `update paused because ${text}`
  tx.update('services', id, { updateStatus: { ...status, cause, state: 'paused', message } })
}
