// Decides which stacks have drills, and records that one is wanted.
import { findService } from '../../../manager/control/lookup.js'
import { drillCheckLabel, getDrillCheck } from './labels.js'
import { getCluster } from '../../../model/cluster/cluster-of.js'
import { wrongState } from '../../../model/errors.js'
import type { Drill, Service } from '../../../model/objects.js'
import { getStackName } from '../../../model/stacks/stack.js'
import type { Tx, View } from '../../../store/store.js'

/** Lists the services of a stack that have a check. A copy has the labels of its original, but no backups to prove. */
export function listChecks(view: View, stack: string): readonly Service[] {
  if (view.stackCopies.get(stack) !== undefined) return []
  return view.services.by('stack', stack).filter((service) => getDrillCheck(service) !== undefined)
}

export function listCheckedStacks(view: View): readonly string[] {
  const stacks = view.services
    .unsorted()
    .flatMap((service) => (getDrillCheck(service) === undefined ? [] : (getStackName(service) ?? [])))
  return [...new Set(stacks)].filter((stack) => view.stackCopies.get(stack) === undefined).sort()
}

export function ensureDrill(tx: Tx, id: string): Drill {
  return tx.drills.get(id) ?? tx.create('drills', { id, scheduledAfterMs: tx.nowMs })
}

/** A running drill runs again when it has finished, because it may have an older backup or check. */
export function requestDrill(tx: Tx, stack: string): void {
  tx.update('drills', ensureDrill(tx, stack).id, { isRequested: true, scheduledAfterMs: tx.nowMs })
}

/** Implements `Control.startDrill`. */
export function startDrill(tx: Tx, { name }: { readonly name: string }): { stacks: readonly string[] } {
  const isStack = name === '' || tx.services.countBy('stack', name) > 0
  const wanted = isStack ? name : getStackName(findService(tx, name))
  const stacks = listCheckedStacks(tx).filter((stack) => wanted === '' || stack === wanted)
  const original = tx.stackCopies.get(wanted)?.original
  if (original !== undefined) throw wrongState(`${wanted} is a copy, and has no backups: name ${original}`)
  if (stacks.length === 0)
    throw wrongState(
      `${name === '' ? 'no stack has a' : `${name} has no`} check: give a service the label ${drillCheckLabel}, with a shell command that fails if the data is wrong`,
    )
  if (getCluster(tx)?.backupTarget === undefined)
    throw wrongState("the swarm has no backup target: set one with 'skep backup target'")
  for (const stack of stacks) requestDrill(tx, stack)
  return { stacks }
}
