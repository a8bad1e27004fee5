import { declaredDataMounts, type DataMount } from '../../../model/local-volumes.js'
import type { Service, Task } from '../../../model/objects.js'
import { placementOf } from '../../../model/placement.js'
import type { TaskSpec } from '../../../model/spec/index.js'
import { TaskState } from '../../../model/task-state.js'
import type { ClusterFacts } from '../cluster-facts.js'

/** Why no task of a service is moved. */
export interface Obstacle {
  /** `is packed on purpose`, after the service's name. */
  readonly text: string
  /** It may be over in a while. */
  readonly passes: boolean
}

const never = (text: string): Obstacle => ({ text, passes: false })
const notNow = (text: string): Obstacle => ({ text, passes: true })

/**
 * Reason why tasks of the service cannot be moved at all. Moves only replicated services whose tasks keep nothing on
 * their nodes, while every replica runs and no update is in progress.
 */
export function obstacleOf(
  service: Service,
  tasks: readonly Task[],
  facts: ClusterFacts,
): Obstacle | undefined {
  const { Mode, TaskTemplate } = service.spec
  if (Mode?.Global !== undefined) return never('runs on every node')
  if (Mode?.ReplicatedJob !== undefined || Mode?.GlobalJob !== undefined) return never('is a job')
  const { strategy = facts.defaultStrategy } = placementOf(service.spec.Labels)
  if (strategy === 'binpack') return never('is packed on purpose (binpack)')
  if (strategy === 'random') return never('is placed at random on purpose')
  const volume = keptOnNode(TaskTemplate, tasks)
  if (volume !== undefined) return never(`keeps data on its nodes (${volume})`)
  const state = service.updateStatus?.state ?? 'completed'
  if (state !== 'completed' && state !== 'rollback_completed') return notNow(`is not up to date (${state})`)
  const live = tasks.filter(({ desiredState }) => desiredState <= TaskState.Running)
  const running = live.filter(({ status }) => status.state === TaskState.Running).length
  const replicas = Mode?.Replicated?.Replicas ?? 1
  if (running < replicas) return notNow(`has ${running} of ${replicas} replicas running`)
  if (live.length !== running || running !== replicas) return notNow('is in the middle of a change')
  return undefined
}

/** The first mount whose data stays on the node when a task goes. Running tasks know better than the spec. */
function keptOnNode(spec: TaskSpec | undefined, tasks: readonly Task[]): string | undefined {
  const running = tasks.filter(({ status }) => status.state === TaskState.Running)
  const isLocal = ({ index }: DataMount) =>
    running.length === 0 || running.some(({ status }) => status.localMounts?.includes(index) !== false)
  const named = declaredDataMounts(spec).find(isLocal)
  if (named !== undefined) return `${named.type} ${named.source}`
  const anonymous = spec?.ContainerSpec?.Mounts?.find(({ Type, Source }) => Type === 'volume' && !Source)
  return anonymous && `volume ${anonymous.Target ?? ''}`
}
