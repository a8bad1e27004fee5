// Reads from a dry run what its write would do to the services, their clients and their data.
import type { Env } from '../../env/env.js'
import { byText } from '../../env/order.js'
import { isDisruptive, isDown, type ServiceEffect } from '../../model/stacks/effects.js'
import { publishedText } from '../../model/networks/host-ports.js'
import { getDataId, isSameData, buildReplicaIdentity } from '../../model/volumes/local-volumes.js'
import type { Service, Task } from '../../model/objects.js'
import { dataTargets } from '../../model/volumes/service-data.js'
import { isJob } from '../../model/services/service-mode.js'
import { parseRoutes, formatSiteUrl } from '../../model/services/sites.js'
import type { Mount } from '../../model/spec/index.js'
import { getStackName } from '../../model/stacks/stack.js'
import { runsAsDesired } from '../../model/tasks/task-predicates.js'
import { TaskState } from '../../model/tasks/task-state.js'
import { type Tx, createTimedView } from '../../store/store.js'
import { anonymousTargets, isSameContainer } from '../data/anonymous.js'
import { isKnownData } from '../data/kept-volumes.js'
import { forecastRollout, forecastStop, type Forecast } from '../orchestrator/deployment.js'
import { getSlotId } from '../orchestrator/slot.js'
import { getReplicaCount } from '../orchestrator/spec.js'
import { newTask } from '../orchestrator/task.js'
import { mustComplete } from '../policy/completion.js'
import { fitsOnlyAsReplacement } from '../scheduler/index.js'

/** A service at the start of the write, and once the write has had its full effect. Either may not exist. */
interface Transition {
  readonly before: Service | undefined
  readonly after: Service | undefined
}

const idle: Forecast = { started: 0, restarted: 0, stopped: 0, downtime: 'none' }

/** Returns the effects of all that `tx` has written. A new service has none, because nothing relies on it yet. */
export function computeEffects(env: Env, tx: Tx): readonly ServiceEffect[] {
  const transitions = findTransitions(tx)
  const getFinalTransition = (service: Service) => (transitions.get(service.id) ?? { after: service }).after
  // A site or a port may move to another service.
  const served = new Set(
    [...transitions.values()].flatMap(({ after }) => (runs(after) ? listAddresses(after) : [])),
  )

  function listDependents(service: Service): readonly string[] {
    return tx.services
      .by('stack', getStackName(service))
      .filter(({ dependsOn = [] }) =>
        dependsOn.some((dependency) => dependency.dependsOn === service.spec.Name),
      )
      .filter(
        (dependent) =>
          runs(getFinalTransition(dependent)) && tx.tasks.by('service', dependent.id).some(runsAsDesired),
      )
      .map(({ spec }) => spec.Name)
      .sort()
  }

  function compareServices(before: Service, after: Service | undefined): ServiceEffect {
    const forecast = forecastChange(env, tx, before, after)
    const addresses = runs(before) ? listAddresses(before) : []
    const goesDown = isDown(forecast.downtime)
    return {
      serviceName: before.spec.Name,
      ...forecast,
      interruptedAddresses: addresses.filter((address) => goesDown && served.has(address)),
      closedAddresses: addresses.filter((address) => !served.has(address)),
      dependents: goesDown ? listDependents(before) : [],
      ...dataEffect(tx, before, after, forecast),
    }
  }

  return [...transitions.values()]
    .flatMap(({ before, after }) => (before ? compareServices(before, after) : []))
    .filter(
      (effect) =>
        effect.started + effect.restarted + effect.stopped > 0 || effect.runsAgain || isDisruptive(effect),
    )
    .sort(byText(({ serviceName }) => serviceName))
}

/** Finds the services that a transaction has changed, or whose tasks it has, by their IDs. */
function findTransitions(tx: Tx): ReadonlyMap<string, Transition> {
  const former = new Map<string, Service | undefined>()
  for (const { table, id, before } of tx.changes)
    if (table === 'services' && !former.has(id)) former.set(id, before)
  const attempt = tx.changes
    .flatMap(({ table, after }) => (table === 'deployments' ? (after?.attempt ?? []) : []))
    .findLast(({ state }) => state === 'running')
  const pruned = attempt?.pruned.map(({ id }) => id) ?? []
  const owners = tx.changes.flatMap(({ table, after }) => (table === 'tasks' ? (after?.serviceId ?? []) : []))
  for (const id of [...pruned, ...owners]) if (!former.has(id)) former.set(id, tx.services.get(id))

  function finalState(id: string): Service | undefined {
    const service = pruned.includes(id) ? undefined : tx.services.get(id)
    if (service === undefined || attempt === undefined) return service
    // A deployment that works ends the wait for its dependencies.
    const { waitsFor: _, ...released } = service
    return released
  }
  return new Map([...former].map(([id, before]) => [id, { before, after: finalState(id) }]))
}

const runs = (service: Service | undefined): service is Service =>
  service !== undefined && !service.isStopped && getReplicaCount(service.spec) > 0

function forecastChange(
  env: Env,
  tx: Tx,
  before: Service,
  after: Service | undefined,
): Forecast & Pick<ServiceEffect, 'runsAgain'> {
  if (after === undefined || after.isStopped) return { ...forecastStop(tx, before), runsAgain: false }
  if (after.isComplete) return { ...idle, runsAgain: false }
  if (isJob(after.spec)) {
    const { iteration } = after.jobStatus ?? {}
    const isRetried = tx.changes.some(
      ({ table, after: task }) => table === 'tasks' && task?.serviceId === after.id && task.requested?.retry,
    )
    return {
      ...idle,
      runsAgain: after.cron === undefined && (iteration !== before.jobStatus?.iteration || isRetried),
    }
  }
  const forecast = forecastRollout(tx, after, (old) =>
    fitsOnlyAsReplacement(createTimedView(tx), buildSuccessor(env, after, old), old),
  )
  const runsAgain = mustComplete(tx, after) && forecast.started + forecast.restarted > 0
  return { ...(runsAgain ? idle : forecast), runsAgain }
}

/** Returns the task that would replace `old`, as the scheduler would get it from the allocator. */
function buildSuccessor(env: Env, service: Service, old: Task): Task {
  const { EndpointSpec: spec = {} } = service.spec
  return {
    ...newTask(env, undefined, service, getSlotId(old), { desiredState: TaskState.Running }),
    version: 0,
    createdAtMs: 0,
    updatedAtMs: 0,
    endpoint: { spec, ports: spec.Ports ?? [], virtualIPs: [] },
  }
}

function listAddresses({ spec: { Labels, EndpointSpec } }: Service): readonly string[] {
  return [
    ...parseRoutes(Labels).map((route) => formatSiteUrl(route, Labels)),
    ...(EndpointSpec?.Ports ?? []).flatMap((port) =>
      port.PublishedPort ? `port ${publishedText(port)}` : [],
    ),
  ]
}

function dataEffect(tx: Tx, before: Service, after: Service | undefined, { restarted, stopped }: Forecast) {
  const getMounts = ({ spec }: Service) => spec.TaskTemplate?.ContainerSpec?.Mounts ?? []
  const listTargets = (isWanted: (mount: Mount) => boolean) =>
    getMounts(before)
      .filter(isWanted)
      .map(({ Target = '' }) => Target)
  const data = dataTargets(before.spec)
  const isData = ({ Target = '', ReadOnly }: Mount) => !ReadOnly && data.includes(Target)
  const idOf = (mount: Mount) => getDataId(mount, buildReplicaIdentity(before, 1))
  const staysMounted = (mount: Mount) =>
    getMounts(after ?? before).some((other) => isSameData(idOf(mount), idOf(other)))
  const isCommon = (mount: Mount) =>
    isSameData(idOf(mount), getDataId(mount, buildReplicaIdentity(before, 2)))
  const multiplies =
    after !== undefined && getReplicaCount(before.spec) <= 1 && getReplicaCount(after.spec) > 1
  const endsTasks = restarted + stopped > 0
  const tasks = tx.tasks.by('service', before.id)
  // A stopped service has no task to end, but its next ones may still lose the files.
  const isAffected = endsTasks || (before.isStopped && !mustComplete(tx, before))
  const anonymous = isAffected ? anonymousTargets(before.spec, tasks) : []
  const outlasts = (target: string) => {
    if (after === undefined || !isSameContainer(before.spec.TaskTemplate, after.spec.TaskTemplate))
      return false
    const [from, to] = [getReplicaCount(before.spec), getReplicaCount(after.spec)]
    return to >= from || (from === 1 && isKnownData(after, target))
  }
  return {
    keptData: endsTasks
      ? [...listTargets((mount) => isData(mount) && staysMounted(mount)), ...anonymous.filter(outlasts)]
      : [],
    leftData: listTargets((mount) => isData(mount) && !staysMounted(mount)),
    lostData: anonymous.filter((target) => !outlasts(target)),
    sharedData: listTargets((mount) => multiplies && isData(mount) && staysMounted(mount) && isCommon(mount)),
  }
}
