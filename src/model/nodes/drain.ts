// The rules of a drain that the leader and `skep` share.
import type { NodeRef } from '../objects.js'
import { argv, quoteCommand } from '../text/shell.js'

interface PlannedMove {
  readonly volumes: readonly string[]
  readonly targets: readonly (NodeRef & { readonly replace: boolean })[]
}

interface Attempt {
  readonly volumes: readonly string[]
  readonly to: NodeRef
  readonly state: string
  readonly totalBytes: number
}

/**
 * Chooses the next volume to move, and its target. A volume gets another target only if the earlier ones have refused
 * it in their first checks. A move that got further has already stopped the tasks once.
 */
export function chooseNextMove(moves: readonly PlannedMove[], attempts: readonly Attempt[]) {
  for (const { volumes, targets } of moves) {
    const earlier = attempts.filter((attempt) => attempt.volumes.some((name) => volumes.includes(name)))
    if (!earlier.every(({ state, totalBytes }) => state === 'failed' && totalBytes === 0)) continue
    const target = targets.find(({ nodeId }) => !earlier.some(({ to }) => to.nodeId === nodeId))
    const [volume] = volumes
    if (volume !== undefined && target !== undefined)
      return { volume, to: target.nodeId, replace: target.replace }
  }
  return undefined
}

/** Says why a drain must not begin, if no other node can run some task. */
export function explainStrandedTasks(
  nodeName: string,
  tasks: readonly { readonly taskName: string; readonly outcome: string }[],
): string | undefined {
  const names = tasks.filter(({ outcome }) => outcome === 'be stranded').map(({ taskName }) => taskName)
  if (names.length === 0) return undefined
  const command = quoteCommand(argv('docker node update --availability drain', nodeName))
  return `No other node can run ${names.join(', ')}, so this command did not drain ${nodeName}. To drain it anyway, run ${command}.`
}
