// Turns a pair's stored state into the orders for its two containers. This file does no I/O.
import { isDeepStrictEqual } from 'node:util'
import { fieldGroup } from '../../../model/field-group.js'
import type { PairState } from '../../../model/objects.js'
import type { DatabaseOrder } from '../calls.js'
import { decide } from './decide.js'
import type { Members, StoredPair } from './inputs.js'
import { getHistoryMark } from './last-primary.js'

/**
 * Returns the order that a replica still lacks. `state` must be committed, and read after a barrier that began after
 * the replica's report had arrived. So a container that has just started never gets an outdated order.
 */
export function planOrder(state: StoredPair, members: Members, of: keyof Members): DatabaseOrder | undefined {
  const { report, dataNodeId } = members[of]
  // Without a record, nothing would bring the replica back to the commits that it is about to get.
  if (report === undefined || dataNodeId === undefined) return undefined
  if (state.generation === 0 || state.isUnconfirmed) return undefined
  // A server that started just before it lost its role would write, and then need a new clone.
  if (of === 'primary' && isAboutToSwitch(state, members)) return undefined
  const { epoch, sync } = state
  const part = of === 'primary' ? buildPrimaryOrder(state, members) : buildStandbyOrder(members)
  const order = { epoch, sync, pairedAtMs: getHistoryMark(state), ...part }
  // A standby remembers its last upstream.
  const { upstream: _upstream, ...known } = report.order ?? {}
  return isDeepStrictEqual(order, order.upstream ? report.order : known) ? undefined : order
}

function isAboutToSwitch(state: StoredPair, members: Members): boolean {
  const next = decide(state, members, 0)
  return next !== undefined && next.primarySlot !== state.primarySlot
}

type RoleOrder = Pick<DatabaseOrder, 'role' | 'upstream'>

function buildPrimaryOrder({ sync, isPromoting }: PairState, { primary, standby }: Members): RoleOrder {
  if (isPromoting) return { role: 'promote' }
  const isNew = sync === 'off' && [primary, standby].every(({ report }) => report?.files === 'empty')
  return { role: isNew ? 'create' : 'primary' }
}

function buildStandbyOrder({ primary: { report, address }, standby }: Members): RoleOrder {
  if (report?.server !== 'primary' || report.login === undefined || address === undefined)
    return { role: 'standby' }
  // A container without a checksum could not read one.
  const own = standby.report?.settings
  const settings = own === undefined || own === report.settings ? undefined : report.settings
  return { role: 'standby', upstream: { address, ...report.login, ...fieldGroup({ settings }) } }
}
