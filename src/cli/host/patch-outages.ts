// Names the outages in the plan of `skep host patch`. It does no I/O.
import type { DrainPlan } from '../../routes/schema/placement.js'
import type { SwarmState } from '../../routes/schema/types.js'
import type { ShortPath } from '../names/index.js'
import { listTasksOfMove } from './patch-moves.js'

type DrainedTask = DrainPlan['tasks'][number]

export interface PlannedDrain {
  readonly hostname: string
  /** The plan of the drain, as of now. Undefined if no other node can take the tasks, so that they stay. */
  readonly drain: DrainPlan | undefined
  /** The data that moves first. */
  readonly moves: DrainPlan['moves']
}

/** Returns a note for each drain that interrupts a service. @param drains in the order of the run. */
export function describeOutages(
  drains: readonly PlannedDrain[],
  { services, standbys = [] }: Pick<SwarmState, 'services' | 'standbys'>,
  short: ShortPath,
): readonly string[] {
  const singles = services.filter(({ desired }) => desired === 1)
  const belongsTo = ({ taskName }: DrainedTask, list: readonly { readonly serviceName: string }[]) =>
    list.some(({ serviceName }) => taskName.startsWith(`${serviceName}.`))

  return drains.flatMap(({ hostname, drain, moves }, at) => {
    if (drain === undefined)
      return `No other node can relieve ${hostname}, so its services are down while it reboots or restarts Docker.`
    const earlier = drains.slice(0, at).flatMap((other) => other.drain?.tasks ?? [])
    const switched = standbys.filter(({ primary }) =>
      earlier.some(({ taskName }) => taskName.endsWith(`.${primary.taskId}`)),
    )
    const moved = moves.flatMap((move) => listTasksOfMove(drain, move))

    function describeTask(task: DrainedTask): string | undefined {
      const { taskName, outcome, reason, leavesData } = task
      const because = reason === '' || outcome === 'move with its data' ? '.' : `: ${reason}`
      if (belongsTo(task, switched))
        return `${taskName} will be the primary by then, and switch back. That breaks its connections again.`
      if (outcome === 'move without its data' || (moved.includes(task) && leavesData))
        return `WARNING: ${taskName} will ${outcome}: ${reason}. If it needs these files, set skep.data first.`
      if (outcome === 'stop') return `${taskName} will stop${because}`
      if (outcome !== 'move')
        return moved.includes(task) ? undefined : `${taskName} will wait until the node is back${because}`
      if (!belongsTo(task, singles)) return undefined
      const again = at < drains.length - 1 ? ', and again if that node is drained later' : ''
      return `${taskName} will restart on another node, as in an update${again}. It has no second replica.`
    }

    const lines = [
      ...moves.map(
        ({ volumes, users }) =>
          `${users.join(', ')} will stop while ${volumes.map(short).join(', ')} moves to another node. The old copy stays.`,
      ),
      ...drain.tasks.map(describeTask),
      drain.outage,
    ].filter((line) => line !== undefined)
    return lines.length === 0 ? [] : [`If ${hostname} is drained:`, ...lines].join('\n  ')
  })
}
