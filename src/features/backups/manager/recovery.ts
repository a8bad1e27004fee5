// Decides how an application comes up on restored data. `restore-loop.ts` carries that out.
import { isMissing, isRestorable, serviceOfReplica } from '../../../manager/data/copies.js'
import { findActiveMove } from '../../../manager/data/moves.js'
import { serviceState } from '../../../manager/orchestrator/index.js'
import { statusTimeMs } from '../../../manager/orchestrator/spec.js'
import { mustComplete } from '../../../manager/policy/completion.js'
import { replicaName } from '../../../model/volumes/local-volumes.js'
import type { RestoreRecovery, Service, Task, VolumeRestore } from '../../../model/objects.js'
import {
  hasCompleted,
  hasPlacementError,
  isActiveTask,
  isDead,
  isDesired,
  isServing,
} from '../../../model/tasks/task-predicates.js'
import { TaskState } from '../../../model/tasks/task-state.js'
import type { View } from '../../../store/store.js'
import { endedAfter, hasRunSince, jobsUndoneBy, lastTasks, stackAround, findRerunJob } from './reruns.js'

/** A task must serve for this long. A database may listen while it still replays its log, and then give up. */
const steadyMs = 3000

export type NextStep = { readonly service: Service } & (
  | { readonly kind: 'rerun' }
  | { readonly kind: 'restart'; readonly tasks: readonly Task[] }
  | { readonly kind: 'wait'; readonly obstacle?: string }
)

interface Facts extends RestoreRecovery, VolumeRestore {
  readonly view: View
  /** Cluster time. */
  readonly nowMs: number
}

/**
 * Returns what a restored replica's application needs next, or undefined once it is up. The jobs whose work the
 * snapshot lacks, and the servers that are still down, start once each, in the order of `depends_on`.
 */
export function nextStep(facts: Facts): NextStep | undefined {
  const { view, replica = '', snapshot, rerunsJobs } = facts
  const owner = serviceOfReplica(view, replica)
  if (owner === undefined) return undefined
  const jobs = rerunsJobs ? jobsUndoneBy(view, replica, snapshot) : []
  const dependents = stackAround(view, replica).filter((service) => startOrder(view, service).includes(owner))
  const isDue = (service: Service) =>
    jobs.includes(service) || wasRestarted(facts, service) || tasksLeftDown(facts, service).length > 0
  const due = (services: readonly Service[]) =>
    services.filter(isDue).flatMap((service) => startOrder(view, service))
  const chooseStep = (service: Service) => {
    if (mustComplete(view, service)) return isDue(service) ? stepOfJob(facts, service) : undefined
    const tasks = view.tasks
      .by('service', service.id)
      .filter((task) => service !== owner || replicaName(task) === replica)
    const down = tasksLeftDown(facts, service)
    if (down.length > 0) return { kind: 'restart', service, tasks: down } as const
    const last = lastTasks(view, service).filter((task) => tasks.includes(task))
    // A database that is scaled to 0 holds its jobs back.
    const isIdle =
      last.every((task) => hasCompleted(task) && !isDesired(task)) && (service !== owner || jobs.length === 0)
    const isUp = (task: Task) =>
      isDesired(task) && isServing(task) && facts.nowMs - statusTimeMs(task) >= steadyMs
    return isIdle || tasks.some(isUp) ? undefined : planWait(facts, service)
  }
  const order = new Set([
    ...due(startOrder(view, owner)),
    owner,
    ...due([...jobs, ...dependents]),
    ...listSharingServices(view, replica),
  ])
  return [...order].flatMap((service) => chooseStep(service) ?? [])[0]
}

function stepOfJob(facts: Facts, job: Service): NextStep | undefined {
  const { view, replica = '', sinceMs, nowMs } = facts
  const runner = findRerunJob(view, job) ?? job
  // A deployment or another restore may already have run the job on the restored files.
  if ([job, runner].some((service) => hasRunSince(view, service, sinceMs, nowMs))) return undefined
  const tasks = lastTasks(view, runner)
  const isBusy = (task: Task) =>
    isActiveTask(task) && !hasPlacementError(task) && !(task.restart && task.desiredState === TaskState.Ready)
  if (wasRestarted(facts, job) || tasks.length === 0 || tasks.some(isBusy)) return planWait(facts, runner)
  const late = stackAround(view, replica).find((service) => awaitsRestore(view, service))
  return late
    ? { kind: 'wait', service: late, obstacle: 'its data must be restored first' }
    : { kind: 'rerun', service: job }
}

function planWait({ view, nowMs }: Facts, service: Service): NextStep {
  const { state, reason } = serviceState(view, service, nowMs)
  const active = lastTasks(view, service).filter(isActiveTask)
  const isStuck = ({ status, restart }: Task) =>
    Boolean(status.err) || (state === 'failing' && restart !== undefined)
  return { kind: 'wait', service, ...(active.every(isStuck) && { obstacle: reason || `it is ${state}` }) }
}

const wasRestarted = ({ restarted }: Facts, { spec }: Service) => restarted.includes(spec.Name)

/** Lists a server's tasks that have failed or were lost since the snapshot, and that its restart policy leaves down. */
function tasksLeftDown(facts: Facts, service: Service): readonly Task[] {
  if (mustComplete(facts.view, service) || wasRestarted(facts, service)) return []
  return lastTasks(facts.view, service).filter(
    (task) =>
      !isDesired(task) &&
      !task.requested?.retry &&
      !hasCompleted(task) &&
      (!isDead(task) || endedAfter(task, facts.snapshot)),
  )
}

/** Lists all that a service needs, each after its own dependencies, and then the service. */
function startOrder(view: View, service: Service, seen = new Set<Service>()): readonly Service[] {
  if (seen.has(service)) return []
  seen.add(service)
  const needed = (service.dependsOn ?? []).flatMap(({ dependsOn, required }) =>
    required ? view.services.by('name', dependsOn.toLowerCase()) : [],
  )
  return [...needed.flatMap((other) => startOrder(view, other, seen)), service]
}

/** Lists the services that share a replica's data, and have all their other data. The restore has stopped them too. */
function listSharingServices(view: View, replica: string): readonly Service[] {
  return view.localVolumes
    .by('replica', replica)
    .flatMap(({ users }) => users)
    .filter((user) => !view.localVolumes.by('replica', user).some((copy) => isMissing(view, copy)))
    .flatMap((user) => serviceOfReplica(view, user) ?? [])
}

/** Whether a service's data is being restored, or will be in this rebuild. */
function awaitsRestore(view: View, { spec }: Service): boolean {
  return view.localVolumes
    .by('service', spec.Name)
    .some(
      (copy) =>
        findActiveMove(view, copy.source)?.restore !== undefined ||
        (copy.isUnconfirmed === true && copy.users.some((replica) => isRestorable(view, replica, copy))),
    )
}
