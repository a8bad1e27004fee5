// After the swarm's state has gone back, only the replicas know which was the primary last. This file does no I/O.
import type { DatabaseReport } from '../calls.js'
import type { Members, PairMember, StoredPair } from './inputs.js'

/** Identifies the database's history. See `PairState.historyMs`. */
export const getHistoryMark = ({ historyMs, createdAtMs }: StoredPair): number =>
  Math.floor(historyMs ?? createdAtMs)

/** Returns the replica with the newest commits, or undefined while the other one might have newer ones. */
export function findLastPrimary(state: StoredPair, { primary, standby }: Members): PairMember | undefined {
  const both = [primary, standby]
  // Without this server's proof, the other replica cannot have come into sync.
  if (!both.every(isSeenOrGivenUp)) return both.find(commitsAlone)

  // A restore or a new label has chosen the stored primary over the files of earlier histories.
  const isOutdated = (standby.report?.reign?.pairedAtMs ?? Infinity) < getHistoryMark(state)
  if (!hasFiles(standby) || (isOutdated && hasFiles(primary))) return primary
  if (!hasFiles(primary)) return standby
  const lead = compareReigns(primary.report, standby.report)
  if (lead !== 0) return lead > 0 ? primary : standby
  // A clone inherits the reign of its primary. Two primaries that have none need a user's choice.
  const [first = primary, second] = both.filter(({ report }) => report?.files === 'primary')
  return second === undefined ? first : undefined
}

const isSeenOrGivenUp = ({ report, dataNodeId }: PairMember): boolean =>
  report !== undefined || dataNodeId === undefined

const hasFiles = ({ report }: PairMember) => report !== undefined && report.files !== 'empty'

const commitsAlone = ({ report }: PairMember) =>
  report?.server === 'primary' && report.order?.role !== 'standby' && report.order?.sync === 'off'

function compareReigns(first: DatabaseReport | undefined, second: DatabaseReport | undefined): number {
  const [a, b] = [first?.reign, second?.reign]
  return (a?.pairedAtMs ?? 0) - (b?.pairedAtMs ?? 0) || (a?.epoch ?? 0) - (b?.epoch ?? 0)
}
