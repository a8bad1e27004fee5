import { hasEnded } from '../../model/volumes/volume-move.js'
import type { VolumeMoveResponse } from '../../routes/schema/local-volumes.js'
import { type DaemonClient, tolerating } from '../../client/daemon-client.js'
import { call } from '../../routes/call.js'
import { findData, mustKnowNodes, shortPaths } from '../names/index.js'
import { formatOutcome } from './text.js'
import { progressLine, readWithRetries, watchOperation, type Show } from '../operations/watch.js'
import { setOutcome } from '../outcome.js'
import { connect } from '../target.js'

interface MoveOptions {
  readonly from: string
  readonly replace: boolean
  readonly detach: boolean
  readonly cancel: boolean
}

/**
 * Starts or cancels the moves of all data that a name stands for. The leader does the work, and this function only shows the progress.
 * @returns the exit code.
 */
export async function move(wanted: string, to: string, options: MoveOptions): Promise<number> {
  const { from, replace, detach } = options
  const client = connect()
  if (options.cancel) return cancel(client, wanted)
  const [names = []] = await findData(client, [wanted])
  await mustKnowNodes(client, to, from)
  const left = new Set(names.length > 1 || from === '' ? await excludeAlreadyMoved(client, to, names) : names)
  if (left.size === 0) console.error(`All data of ${wanted} is already on ${to}.`)
  const moves: VolumeMoveResponse[] = []
  setMovesAsOutcome(moves)
  for (const name of left) {
    const query = { volume: name, to, from, replace }
    const started = await call(client, 'POST /skep/v1/volume-moves', { query })
    setMovesAsOutcome([...moves, started])
    for (const companion of started.volumes) left.delete(companion)
    if (detach) console.log(formatOutcome(started, await shortPaths(client)))
    moves.push(...(detach ? [started] : await followMoves(client, [started])))
    setMovesAsOutcome(moves)
    if (!detach && moves.some(hasFailed)) return 1
  }
  return 0
}

function setMovesAsOutcome(moves: readonly VolumeMoveResponse[]): void {
  setOutcome(moves.length === 1 ? moves[0] : { moves })
}

/**
 * Leaves out the volumes and paths whose data is already only on `node`, so that a second run continues where the first
 * has ended.
 */
async function excludeAlreadyMoved(client: DaemonClient, node: string, names: readonly string[]) {
  const { ID } = await call(client, 'GET /nodes/{id}', { id: node })
  const { volumes } = await call(client, 'GET /skep/v1/volumes', { query: { skipSizes: true } })
  const copies = volumes.filter(({ name, recorded }) => recorded && names.includes(name))
  // Also keep a copy on `node` that is missing or still being transferred, and all names if the swarm has no record of
  // any. The move request handles or explains those cases.
  const open = copies.filter(
    ({ nodeId, status, absence, removedUsers }) =>
      nodeId !== ID || absence !== undefined || (status !== '' && removedUsers.length === 0),
  )
  return copies.length === 0 ? names : open.map(({ name }) => name)
}

async function cancel(client: DaemonClient, wanted: string): Promise<number> {
  const moves: VolumeMoveResponse[] = []
  const cancelOne = async (id: string) => {
    const response = await tolerating([404], call(client, 'POST /skep/v1/volume-moves/{id}/cancel', { id }))
    if (response === undefined) return false
    moves.push(response)
    setMovesAsOutcome(moves)
    console.log(formatOutcome(response, await shortPaths(client)))
    return true
  }
  // First let the swarm resolve the name. It may be a move's ID, or the new volume that a restore fills, and `findData`
  // knows neither.
  if (await cancelOne(wanted)) return 0
  const [names = []] = await findData(client, [wanted])
  if ((await Promise.all(names.map(cancelOne))).includes(true)) return 0
  throw new Error(`no move of ${wanted} is in progress`)
}

/** Prints the progress and the outcomes of moves or restores that run at the same time. @returns their last states. */
export async function followMoves(
  client: DaemonClient,
  moves: readonly VolumeMoveResponse[],
): Promise<readonly VolumeMoveResponse[]> {
  const short = await readWithRetries(() => shortPaths(client))
  for (const [index, started] of moves.entries()) {
    if (moves.length > 1)
      console.error(`Part ${index + 1} of ${moves.length}: ${started.volumes.map(short).join(', ')}`)
    if (!hasEnded(started)) console.log(formatOutcome(started, short))
    for (const text of started.warnings ?? []) console.error(`! ${text}`)
  }
  const ended: VolumeMoveResponse[] = []
  for (const started of moves) {
    const response = await watchMove(client, started.id, progressLine())
    ended.push(response)
    if (hasFailed(response)) {
      console.error(formatOutcome(response, short))
      continue
    }
    // Print the warnings that appeared during the move, for example because the old node has gone down.
    for (const text of response.warnings ?? [])
      if (!started.warnings?.includes(text)) console.error(`! ${text}`)
    console.log(formatOutcome(response, short))
  }
  return ended
}

/** A move has also failed if a replica has not started afterwards. After a restore, `followRecoveries` waits for that. */
export function hasFailed({ state, waiting, recovery }: VolumeMoveResponse): boolean {
  return state !== 'done' || (waiting.length > 0 && recovery === undefined)
}

/** Shows progress until a move or restore ends. It does not wait for an undo, because that node may be down. */
export async function watchMove(client: DaemonClient, id: string, show: Show): Promise<VolumeMoveResponse> {
  await watchOperation(client, id, show, ({ step }) => step === 'undoing')
  return readWithRetries(() => call(client, 'GET /skep/v1/volume-moves/{id}', { id }))
}
