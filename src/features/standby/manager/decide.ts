// Decides which replica is the primary, and whether its commits wait for the standby. `../DESIGN.md` shows why these
// rules lose no acknowledged commit. This file does no I/O.
import type { PairState } from '../../../model/objects.js'
import { otherSlot } from '../../../model/services/standby.js'
import type { Members, PairMember, StoredPair } from './inputs.js'
import { findLastPrimary, getHistoryMark } from './last-primary.js'
import { canTakeOver, isBetweenTasks } from './proof.js'

/** How long the leader must have missed the primary too, once the standby has lost it. */
const silenceMs = 1000
/** Replaces `silenceMs` while the primary starts, so that starting both replicas causes no failover. */
const startMs = 30_000
/** Replaces `silenceMs` while the primary keeps its connection but writes nothing, because a disk can be slow. */
const stallMs = 15_000

/**
 * Returns the state to store next, or undefined if it stays.
 * @param missedMs for how long `missesPrimary` has been true.
 */
export function decide(state: StoredPair, members: Members, missedMs: number): PairState | undefined {
  const { epoch, generation, primarySlot, isPromoting, sync, standbyNodeId, historyMs, isUnconfirmed } = state
  const { primary, standby } = members
  const change = (patch: Partial<PairState>): PairState => ({
    epoch: epoch + 1,
    generation,
    primarySlot,
    isPromoting,
    sync,
    standbyNodeId,
    historyMs,
    isUnconfirmed,
    ...patch,
  })
  const choose = (member: PairMember) =>
    change({
      generation: generation + 1,
      primarySlot: member === primary ? primarySlot : otherSlot(primarySlot),
      isPromoting: member.report?.files === 'standby' || undefined,
      sync: 'off',
      isUnconfirmed: undefined,
    })

  // The swarm's state has gone back, and the containers have obeyed later orders.
  const newestEpoch = Math.max(...[primary, standby].map(({ report }) => report?.order?.epoch ?? 0))
  if (newestEpoch > epoch) return change({ epoch: newestEpoch + 1, sync: 'off', isUnconfirmed: true })

  if (generation === 0) {
    const first = chooseFirstPrimary(members)
    return first && choose(first)
  }
  if (isUnconfirmed) {
    const last = findLastPrimary(state, members)
    if (last === undefined) return undefined
    // Later reigns must outrank those that the lost state has ordered.
    const { reign } = last.report ?? {}
    const isNewerHistory = reign !== undefined && reign.pairedAtMs > getHistoryMark(state)
    return {
      ...choose(last),
      epoch: Math.max(epoch, reign?.epoch ?? 0) + 1,
      generation: last === primary ? generation : generation + 1,
      historyMs: isNewerHistory ? reign.pairedAtMs : historyMs,
    }
  }

  // The standby's replica has other files than those that were in sync.
  if (sync !== 'off' && standby.dataNodeId !== standbyNodeId) return change({ sync: 'off' })

  if (lacksDatabase(state, members) || mustFailOver(state, members, missedMs)) return choose(standby)
  if (isPromoting)
    return primary.report?.server === 'primary' ? change({ isPromoting: undefined }) : undefined

  const nextSync = decideSync(state, members)
  return nextSync === sync ? undefined : change({ sync: nextSync, standbyNodeId: standby.dataNodeId })
}

/** Waits for both replicas, because either may have found an existing database. Two databases need a user's choice. */
function chooseFirstPrimary({ primary, standby }: Members): PairMember | undefined {
  const both = [primary, standby]
  if (both.some(({ report, dataNodeId }) => report === undefined || dataNodeId === undefined))
    return undefined
  if (both.every(({ report }) => report?.files === 'empty')) return primary
  const [first, second] = both.filter(({ report }) => report?.files === 'primary')
  return second === undefined ? first : undefined
}

/**
 * Whether the stored primary has no database to serve, but the other replica has. Only a user causes that, by
 * forgetting the primary's volume, or by restoring an old state of the swarm. An empty directory is not enough,
 * because a disk may only be missing.
 */
function lacksDatabase({ epoch, isPromoting }: PairState, { primary, standby }: Members): boolean {
  const otherFiles = standby.report?.files ?? 'empty'
  if (otherFiles === 'empty' || standby.dataNodeId === undefined) return false
  if (primary.dataNodeId === undefined && primary.report === undefined) return true
  // A report from before the last change may show a promotion that is still under way.
  const files = primary.report?.order?.epoch === epoch ? primary.report.files : undefined
  return files === 'standby' && otherFiles === 'primary' && !isPromoting
}

const isStopping = ({ task }: PairMember) => task === 'leaving' || task === 'replaced'
const isAvailable = (member: PairMember) => !isStopping(member) && member.report?.server === 'standby'

/** Whether the standby could take over, and the primary does not serve although it should. */
export function missesPrimary({ sync }: PairState, { primary, standby }: Members): boolean {
  if (sync !== 'on' || !isAvailable(standby) || primary.task === 'held') return false
  const { server, isRefusing, isDiskFull } = primary.report ?? {}
  if (server !== 'primary') return server !== 'paused'
  if (isDiskFull) return !standby.report?.isDiskFull
  // Clients may only have taken all connections.
  return isRefusing === true && !standby.report?.isStreaming
}

/** Only `sync` makes a failover safe. The other conditions avoid needless ones, which cost connections. */
function mustFailOver(state: StoredPair, members: Members, missedMs: number): boolean {
  if (!missesPrimary(state, members)) return false
  const { primary, standby } = members
  const { server, isDiskFull } = primary.report ?? {}
  if (isDiskFull && !standby.report?.isDiskFull) return true
  // After a clean stop, the standby has the primary's whole log, so the old primary rejoins without a new clone.
  const hasStopped = server !== 'stopping' && server !== 'primary'
  if (primary.task === 'leaving') return hasStopped
  if (isBetweenTasks(primary)) return restartsInPlace(state, members) ? missedMs >= startMs : hasStopped
  // Only skepd may be away. But then the heartbeats would still arrive.
  if (standby.report?.isStreaming) return standby.report.isStarved === true && missedMs >= stallMs
  // The server has crashed. Its standby is ready sooner than its recovery would be.
  if (primary.task === 'running' && (server === 'stopped' || server === 'waiting')) return true
  const isStarting = server === 'starting' || primary.task === 'starting'
  return missedMs >= (isStarting ? startMs : silenceMs)
}

/** Whether the primary's next task should keep the role, because a switch would lose something or is not proven. */
function restartsInPlace(state: StoredPair, { primary, standby }: Members): boolean {
  if (!canTakeOver(state) || primary.report === undefined) return true
  return primary.report.unreplicated !== undefined || standby.report?.hasRaisedLimits === true
}

function decideSync(
  { epoch, sync }: PairState,
  { primary: { report }, standby }: Members,
): PairState['sync'] {
  // While the primary cannot tell, `on` is the standby's claim to its place.
  const isSilent = report?.server === 'unresponsive' || (report?.server === 'primary' && report.isRefusing)
  if (isSilent) return sync === 'on' && isAvailable(standby) ? 'on' : 'off'
  if (report?.server !== 'primary') return sync
  // A node before cluster version 4 cannot tell a dying primary from one that is alone.
  const { isAlone = !report.isStreaming } = report
  if (isAlone || isStopping(standby)) return 'off'
  if (!report.isStreaming) return sync
  if (sync === 'off') return isAvailable(standby) && report.order?.epoch === epoch ? 'starting' : 'off'
  if (report.isSyncOverridden) return 'starting'
  return report.provenEpoch === epoch ? 'on' : sync
}
