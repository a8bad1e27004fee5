import type { DepartureForecast } from '../../../manager/part.js'
import type { Task } from '../../../model/objects.js'
import { otherSlot } from '../../../model/services/standby.js'
import type { View } from '../../../store/store.js'
import { findPairHostname } from './lookup.js'
import { canTakeOver } from './proof.js'

/** See `ManagerPart.forecastDeparture`. */
export function forecastSwitch(view: View, task: Task): DepartureForecast | undefined {
  const pair = view.standbyPairs.get(task.serviceAnnotations.name)
  if (pair === undefined) return undefined
  if (task.slot !== pair.primarySlot) return { outcome: 'wait', reason: 'its primary goes on without it' }
  if (!canTakeOver(pair)) return { outcome: 'be stranded', reason: 'its standby is not in sync' }
  const hostname = findPairHostname(view, pair.id, otherSlot(pair.primarySlot))
  const { unreplicated = [] } = pair.notes?.find(({ slot }) => slot === task.slot) ?? {}
  const lost = unreplicated.map((kind) => lossTexts[kind]).join(' and ')
  return { outcome: 'wait', reason: `its standby on ${hostname} takes over${lost && `, without ${lost}`}` }
}

const lossTexts = { slots: 'its replication slots', unlogged: 'the rows of its unlogged tables' }
