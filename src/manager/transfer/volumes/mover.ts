import { SwarmError } from '../../../model/errors.js'
import type { View } from '../../../store/store.js'
import type { LoopFactory } from '../../loop/loop.js'
import { MoveStep, type MoverContext } from './move-step.js'

/** Control loop that moves volumes between nodes. A step of a move can take hours, so steps run in the background. */
export function createVolumeMoverLoop(
  obstaclesOn: MoverContext['obstaclesOn'],
  getCallee: MoverContext['getCallee'],
  restores: Pick<MoverContext, 'fetchFiles' | 'admitRestore'> = {},
): LoopFactory {
  return ({ env, store, newQueue }) => {
    const { view } = store
    const moves = newQueue()
    /** The fingerprint (`fingerprintMove`) that each unfinished move had when its step began, by move ID. */
    const bases = new Map<string, string>()
    /** When this leader first saw each unfinished move, in monotonic time. */
    const seenAtMs = new Map<string, number>()

    function restartIfChanged(id: string): void {
      const basis = fingerprintMove(view, id)
      if (basis === bases.get(id)) return
      moves.forget(id)
      bases.delete(id)
      if (basis === undefined) {
        seenAtMs.delete(id)
        return
      }
      if (!seenAtMs.has(id)) seenAtMs.set(id, env.monotonicMs())
      bases.set(id, basis)
      moves.add(id)
    }

    async function runStep(id: string, signal: AbortSignal): Promise<void> {
      const move = view.volumeMoves.get(id)
      if (move === undefined) return
      const { volumes, state, error: err } = move
      if (moves.failures(id) === 0) env.log.info({ move: id, volumes, state, err }, 'volume move: next step')
      const ageMs = env.monotonicMs() - (seenAtMs.get(id) ?? env.monotonicMs())
      try {
        await new MoveStep({ env, store, obstaclesOn, getCallee, ...restores }, move, signal).run(ageMs)
      } catch (error) {
        env.log.debug({ move: id, err: error }, 'volume move: step was interrupted')
        throw new SwarmError('Unavailable', 'the move shows why its step failed', { cause: error })
      }
    }

    for (const { id } of view.volumeMoves.list()) restartIfChanged(id)
    return {
      name: 'volume mover',
      onChange({ table, id }) {
        if (table === 'volumeMoves') restartIfChanged(id)
        else if (table === 'nodes') Array.from(bases.keys()).forEach(restartIfChanged)
      },
      tick: () => moves.runEach(runStep),
    }
  }
}

/**
 * Returns a fingerprint of an unfinished move's state and the states of its source and target nodes. When it changes,
 * the running step is restarted. Otherwise the step could hang on a connection to a frozen or unplugged node.
 */
function fingerprintMove({ volumeMoves, nodes }: View, id: string): string | undefined {
  const move = volumeMoves.get(id)
  if (move === undefined || move.isCleanedUp) return undefined
  return [move.state, ...[move.from, move.to].map(({ nodeId }) => nodes.get(nodeId)?.status.state)].join()
}
