// Says whether a database would survive the loss of a server, for the status.
import { hasQuorumWithout } from '../../../manager/policy/quorum.js'
import type { ProblemFacts } from '../../../manager/problems/problem.js'
import { fieldGroup } from '../../../model/field-group.js'
import { getHostname, type PairSlot, type Service, type StandbyPair } from '../../../model/objects.js'
import { hasStandby, otherSlot, type StandbyStatus } from '../../../model/services/standby.js'
import { isLive } from '../../../model/tasks/task-predicates.js'
import { TaskState } from '../../../model/tasks/task-state.js'
import type { View } from '../../../store/store.js'
import { findPairHostname, findPairTask, listPairCopies } from './lookup.js'
import { isReady } from './members.js'

/** See `ProblemPart.standbyStatus`. Without a leader, no database is protected. */
export function describePair({ view, hasLeader }: ProblemFacts, service: Service): StandbyStatus | undefined {
  const { Name: serviceName, Labels } = service.spec
  const pair = view.standbyPairs.get(serviceName)
  if (pair === undefined || !hasStandby(Labels)) return undefined
  const describe = (slot: PairSlot) => ({
    replica: `${serviceName}.${slot}`,
    ...fieldGroup({
      hostname: findPairHostname(view, serviceName, slot),
      taskId: findPairTask(view, serviceName, slot)?.id,
    }),
  })
  const reason = hasLeader ? explainUnprotected(view, pair) : 'the swarm has no leader'
  return {
    serviceName,
    generation: pair.generation,
    isProtected: reason === undefined,
    ...fieldGroup({ reason }),
    primary: describe(pair.primarySlot),
    standby: describe(otherSlot(pair.primarySlot)),
  }
}

/** Says why the loss of either node would stop the database's writes. Undefined if it is protected. */
export function explainUnprotected(view: View, pair: StandbyPair): string | undefined {
  const { id, generation, primarySlot, isPromoting, sync, proof } = pair
  if (generation === 0) return 'it waits until both replicas have started, and at most one has a database'
  if (pair.isUnconfirmed)
    return "the swarm's state went back, and Skep must see both replicas to know which has the newest commits"
  const standbySlot = otherSlot(primarySlot)
  const describe = (role: string, slot: PairSlot) => {
    const hostname = findPairHostname(view, id, slot)
    return `its ${role}${hostname === undefined ? '' : ` on ${hostname}`}`
  }
  for (const [role, slot] of [
    ['primary', primarySlot],
    ['standby', standbySlot],
  ] as const) {
    const trouble = describeTrouble(view, pair, slot)
    if (trouble !== undefined) return `${describe(role, slot)} ${trouble}`
  }
  if (isPromoting) return `${describe('standby', primarySlot)} is taking over`
  const [primary, standby] = [describe('primary', primarySlot), describe('standby', standbySlot)]
  if (proof === 'no-commit') return `${primary} has committed no heartbeat in the last seconds`
  if (sync !== 'on') return `${standby} is not in sync yet`
  if (proof === 'other-settings') return `${standby} does not have the primary's settings yet`
  if (proof !== 'fresh') return `${standby} has not replayed the last heartbeats`
  const { asyncCommitter } = pair.notes?.find(({ slot }) => slot === primarySlot) ?? {}
  if (asyncCommitter !== undefined)
    return `the commits of ${asyncCommitter} do not wait for the standby: reset its synchronous_commit`
  return explainMissingQuorum(view, pair)
}

function describeTrouble(view: View, { id, notes }: StandbyPair, slot: PairSlot): string | undefined {
  const task = findPairTask(view, id, slot)
  const { fault, isCloning } = notes?.find((note) => note.slot === slot) ?? {}
  if (task === undefined || !isLive(task) || task.status.state < TaskState.Starting) return 'does not run'
  if (view.nodes.get(task.nodeId)?.status.state !== 'ready') return 'does not answer'
  if (listPairCopies(view, id, slot).length === 0) return "has no data on its node's own disk"
  if (fault !== undefined) return `has a fault: ${fault}`
  if (isCloning) return 'is copying the database'
  return isReady(task) ? undefined : 'is starting'
}

/** Only a leader can promote the standby, or let the primary go on without it. */
export function explainMissingQuorum(view: View, { id }: StandbyPair): string | undefined {
  const node = ([1, 2] as const)
    .flatMap((slot) => view.nodes.get(findPairTask(view, id, slot)?.nodeId) ?? [])
    .find((node) => !hasQuorumWithout(view, node.id))
  return node && `without ${getHostname(node)}, too few managers would be left to elect a leader`
}
