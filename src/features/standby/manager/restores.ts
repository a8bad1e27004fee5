// A restore takes the database back in time, so the standby must never take over with the rows that it has then.
// While the files are fetched, the pair works as usual, and a switch ends the restore. From the stop of the primary on,
// the restore's lock prevents a switch. A restore that fails or is cancelled changes nothing here.
import { markCopyOld, replaceTasks } from '../../../manager/data/copies.js'
import { listSourceCopies } from '../../../manager/data/leases.js'
import { abandonMove } from '../../../manager/data/moves.js'
import type { LoopFactory } from '../../../manager/loop/loop.js'
import { wrongState } from '../../../model/errors.js'
import type { PairSlot, StandbyPair, VolumeMove } from '../../../model/objects.js'
import { otherSlot } from '../../../model/services/standby.js'
import { findDatabaseMount } from '../../../model/volumes/database-mounts.js'
import {
  buildReplicaIdentity,
  isUnconfirmed,
  parseServiceName,
} from '../../../model/volumes/local-volumes.js'
import { hasEnded } from '../../../model/volumes/volume-move.js'
import type { Tx, View } from '../../../store/store.js'
import { findPairService, listPairCopies } from './lookup.js'

/** A replica of a pair that gets restored files. */
interface Recipient {
  readonly pair: StandbyPair
  readonly slot: PairSlot
}

/** The backup may be that of another service, which mounts the database's volume too. */
function listRecipients(view: View, move: VolumeMove): readonly Recipient[] {
  const { replica } = move.restore ?? {}
  if (replica === undefined) return []
  const replicas = [replica, ...listSourceCopies(view, move).flatMap(({ users }) => users)]
  return [...new Set(replicas.map(parseServiceName))].flatMap((name) => {
    const pair = view.standbyPairs.get(name)
    if (pair === undefined) return []
    const slot = [pair.primarySlot, otherSlot(pair.primarySlot)].find((one) =>
      replicas.includes(`${name}.${one}`),
    )
    return slot === undefined ? [] : { pair, slot }
  })
}

/** Says why clients would not see the files of a restore. */
function findObstacle(view: View, move: VolumeMove): string | undefined {
  const standby = listRecipients(view, move).find(
    ({ pair, slot }) => pair.generation > 0 && slot !== pair.primarySlot,
  )
  if (standby === undefined) return undefined
  const { id } = standby.pair
  return `${id}.${standby.slot} is now the standby, so clients would not see the restored files: restore ${id} again`
}

/** See `ControlPart.admitRestore`. */
export function admitRestore(tx: Tx, move: VolumeMove): void {
  const obstacle = findObstacle(tx, move)
  if (obstacle !== undefined) throw wrongState(obstacle)
  for (const recipient of listRecipients(tx, move)) {
    if (!replacesDatabase(tx, recipient, move)) continue
    beginHistory(tx, recipient)
    releaseStandby(tx, recipient, move)
  }
}

/** A removed service has no spec that could say otherwise. */
function replacesDatabase(view: View, { pair, slot }: Recipient, { volumes }: VolumeMove): boolean {
  const service = findPairService(view, pair.id)
  const mount = service && findDatabaseMount(buildReplicaIdentity(service, slot))
  return mount === undefined || volumes.includes(mount.source)
}

/** Makes the restored replica the primary, whatever the swarm believed before, and the standby's files outdated. */
function beginHistory(tx: Tx, { pair, slot }: Recipient): void {
  const { id, epoch, generation, createdAtMs, historyMs = createdAtMs } = pair
  tx.update('standbyPairs', id, {
    epoch: epoch + 1,
    generation: Math.max(generation, 1),
    primarySlot: slot,
    sync: 'off',
    // The mark must change even if the clock has stepped back.
    historyMs: Math.floor(Math.max(tx.nowMs, historyMs + 1)),
    standbyNodeId: undefined,
    isPromoting: undefined,
    isUnconfirmed: undefined,
  })
}

/** Lets the standby start on another node if the restore takes its volume, or if that volume is gone. */
function releaseStandby(tx: Tx, { pair, slot }: Recipient, { to }: VolumeMove): void {
  const standbySlot = otherSlot(slot)
  const standby = `${pair.id}.${standbySlot}`
  for (const copy of listPairCopies(tx, pair.id, standbySlot)) {
    const isGone = isUnconfirmed(copy) || tx.nodes.get(copy.nodeId) === undefined
    if (copy.nodeId !== to.nodeId && !isGone) continue
    replaceTasks(tx, copy, `${pair.id} was restored on ${to.hostname}`)
    const users = copy.users.filter((replica) => replica !== standby)
    if (users.length === 0) markCopyOld(tx, copy)
    else tx.update('localVolumes', copy.id, { users })
  }
}

/** Fails a restore as soon as its replica is the standby. Otherwise it could wait for a lost node, and block backups. */
export const createRestoreGuardLoop: LoopFactory = ({ store: { view }, newQueue }) => {
  const moves = newQueue()
  const addAll = () =>
    moves.addAll(view.volumeMoves.unsorted().filter((move) => move.restore && !hasEnded(move)))

  function abandonIfUnseen(tx: Tx, id: string): void {
    const move = tx.volumeMoves.get(id)
    if (move === undefined || hasEnded(move)) return
    const obstacle = findObstacle(tx, move)
    if (obstacle !== undefined) abandonMove(tx, move, obstacle)
  }

  addAll()
  return {
    name: 'restores of standbys',
    onChange({ table, before, after }) {
      const isNewMove = table === 'volumeMoves' && before === undefined
      const isSwitch = table === 'standbyPairs' && before?.generation !== after?.generation
      if (isSwitch || (isNewMove && view.standbyPairs.size > 0)) addAll()
    },
    tick: (work) => work.updateInChunks(moves, 1, abandonIfUnseen),
  }
}
