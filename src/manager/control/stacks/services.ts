import { isDeepStrictEqual } from 'node:util'
import { newId } from '../../../env/id.js'
import { ownValue } from '../../../env/own.js'
import { findCycle, describeWaiting, type Dependency } from '../../../model/stacks/dependencies.js'
import { badRequest, SwarmError } from '../../../model/errors.js'
import { isSameTag, parseImageReference } from '../../../model/images/image-reference.js'
import { publishAddrsOfPorts } from '../../../model/labels/publish-addr.js'
import { usesLocalImage } from '../../../model/images/local-images.js'
import { parseNetworkLabels } from '../../../model/networks/network-labels.js'
import type { Service } from '../../../model/objects.js'
import { isGlobal, isJob, getServiceMode } from '../../../model/services/service-mode.js'
import { isActivePassive } from '../../../model/services/active-passive.js'
import { argv, quoteCommand } from '../../../model/text/shell.js'
import type { ServiceSpec, WithName } from '../../../model/spec/index.js'
import { isSwitchedOff } from '../../../model/services/releases.js'
import { getPreparedService } from '../../../model/stacks/pre-start.js'
import { getStackName } from '../../../model/stacks/stack.js'
import { isActiveTask } from '../../../model/tasks/task-predicates.js'
import { isPaused, isRollback } from '../../../model/services/update-state.js'
import type { Tx } from '../../../store/store.js'
import { planRetry, predictSpecEffect } from '../../orchestrator/index.js'
import { listSlots } from '../../orchestrator/status/service-state.js'
import { isLeftBehind } from '../../orchestrator/status/stage.js'
import { getRestartRules } from '../../orchestrator/spec.js'
import { mustComplete } from '../../policy/completion.js'
import { currentRevision } from '../../releases/revisions.js'
import { isStoppedByUser, stopService } from '../../policy/stop-service.js'
import { isSameRelease } from '../../policy/same-spec.js'
import { meetsConstraints } from '../../orchestrator/node.js'
import { checkRoom } from '../address-room.js'
import { admitService, type ControlContext } from '../context.js'
import type { StackChange, StackSpec, WriteArgs } from '../interface.js'
import { findService } from '../lookup.js'
import { addService } from '../services/create.js'
import { normaliseServiceSpec } from '../services/normalise.js'
import { resumeService } from '../services/operate.js'
import { needsPreStart, rerunPreStart } from '../services/pre-start.js'
import { keepComplete, resumeUpdate } from '../services/release.js'
import { changeService } from '../services/update.js'
import { checkPortConflicts } from '../services/validate-cluster.js'
import { validateServiceSpec } from '../services/validate-spec.js'
import { keepOrder } from './keep-order.js'
import { changesOriginals, describeKeptOriginals, recordOriginals } from './originals.js'
import { isOffLimits, nameConflict } from './ownership.js'

interface PlannedService {
  readonly name: string
  readonly existing: Service | undefined
  readonly spec: WithName<ServiceSpec>
  /** Explains a replacement of the tasks that the spec does not show. */
  readonly note?: string
}

/**
 * Creates and updates the services of a stack.
 * @param specs must refer to networks, configs and secrets by ID.
 * @param staysStopped the names of the services that get their spec, but must not start.
 */
export function applyServices(
  context: ControlContext,
  tx: Tx,
  args: WriteArgs<'deployStack'>,
  specs: readonly ServiceSpec[],
  staysStopped: readonly string[],
): readonly StackChange[] {
  const { registryAuths = {}, rollbackTo } = args
  const { dependencies, composeServices, originals, untouched = [] } = args.stack
  const planned = specs.map((sent) => attributeErrors(sent.Name ?? '', () => planService(tx, args, sent)))
  checkDependencies(tx, planned, dependencies)
  const renewed = findRenewedServices(tx, planned, dependencies)
  // A deployer (a user who is limited to its stacks) may not change a service with administrator-only settings. So such
  // a service gets neither the deployer's registry login nor a retry. Access control refuses any other change.
  const offLimits = new Set<string>()
  for (const { name, existing } of planned) {
    if (existing !== undefined && isOffLimits(tx, existing.spec)) offLimits.add(name)
  }

  // A rollback runs no old migration.
  const withHooks = new Set(rollbackTo === undefined ? specs.map(getPreparedService) : [])
  const toPrepare: string[] = []

  function writeService(service: PlannedService): StackChange {
    const { name } = service
    const dependsOn = dependencies.filter(({ serviceName }) => serviceName === name)
    const mustRestart = dependsOn.some(({ dependsOn: other, restart }) => restart && renewed.has(other))
    const isForced = mustRestart && service.existing?.cron === undefined && !replacesAllTasks(tx, service)
    const desired = isForced ? { ...service, spec: forceUpdate(service.spec) } : service
    if (withHooks.has(name) && !offLimits.has(name) && startsAnew(tx, desired)) toPrepare.push(name)
    const registryAuth = offLimits.has(name) ? undefined : ownValue(registryAuths, getRegistry(service.spec))
    const change = attributeErrors(name, () =>
      applyService(context, tx, desired, { dependsOn, registryAuth }),
    )
    const compose = composeServices?.find(({ serviceName }) => serviceName === name)
    if (!isDeepStrictEqual(compose, service.existing?.compose))
      tx.update('services', findService(tx, name).id, { compose })
    const written = findService(tx, name)
    if (originals !== undefined) recordOriginals(tx, written, originals)
    const isFromElsewhere = originals === undefined && rollbackTo === undefined
    const note = service.note ?? (isFromElsewhere ? describeKeptOriginals(tx, written) : undefined)
    return note === undefined ? change : { ...change, note }
  }

  function finishService(change: StackChange): StackChange {
    const { name } = change
    const service = findService(tx, name)
    if (!isDeepStrictEqual(change.after?.EndpointSpec, change.before?.EndpointSpec))
      attributeErrors(name, () => checkPortConflicts(tx, service.spec, service.id))
    const before = change.action === 'keep' ? service.spec : change.before
    attributeErrors(name, () => admitService(context.parts, tx, service.id, before))

    let retried: Partial<StackChange> = {}
    const isLeftAlone = offLimits.has(name) || (rollbackTo !== undefined && keepComplete(tx, service))
    if (!isLeftAlone)
      retried = staysStopped.includes(name) ? keepStopped(tx, service) : retrySlots(tx, service)

    // As with Compose's `--no-deps`, a service does not wait for those that the deployment leaves out.
    const leftOut = [...untouched, ...staysStopped]
    if (service.dependsOn?.every(({ dependsOn }) => leftOut.includes(dependsOn)))
      tx.update('services', service.id, { waitsFor: undefined })
    return { ...change, ...retried, revision: currentRevision(tx, service).number }
  }

  const changes = planned.map(writeService)
  // Check ports and routes only after all services are updated, because they may move from one service to another.
  // Retries come last too, because they depend on which services others wait for with `service_completed_successfully`.
  const finished = changes.map(finishService)
  checkRoom(
    tx,
    planned.map(({ name, existing }) => ({ service: findService(tx, name), before: existing?.spec })),
  )

  const rerun = toPrepare.flatMap((name) => rerunPreStart(tx, findService(tx, name)))
  return finished.map((change) =>
    rerun.includes(change.name)
      ? { ...change, action: 'update', note: 'runs again before its service' }
      : change,
  )
}

/** Whether Compose would find no running replica when it starts the service, and so run its `pre_start` hooks. */
function startsAnew(tx: Tx, service: PlannedService): boolean {
  const { existing, spec } = service
  if (isSwitchedOff({ spec })) return false
  if (existing === undefined || isStoppedByUser(tx, existing) || needsPreStart(tx, existing)) return true
  return replacesTasks(tx, service) && replacesAllTasks(tx, service)
}

/** Keeps a service stopped until the user starts it, and clears the status of its failed update. */
function keepStopped(tx: Tx, service: Service): Partial<StackChange> {
  if (isPaused(service) || isRollback(service)) tx.update('services', service.id, { updateStatus: undefined })
  if (!service.isStopped) stopService(tx, service)
  return { note: `stays stopped until ${quoteCommand(argv('skep start', service.spec.Name))}` }
}

/** Runs `action` and adds the service's name to its errors, because Docker's error texts omit it. */
function attributeErrors<T>(name: string, action: () => T): T {
  try {
    return action()
  } catch (error) {
    if (!(error instanceof SwarmError) || error.details.name !== undefined) throw error
    const details = { text: error.message, ...error.details, kind: 'service', name }
    throw new SwarmError(error.code, `service ${name}: ${error.message}`, { cause: error, details })
  }
}

function planService(tx: Tx, args: WriteArgs<'deployStack'>, sent: ServiceSpec): PlannedService {
  const { name: stack, rollbackTo } = args
  const [existing] = tx.services.by('name', (sent.Name ?? '').toLowerCase())
  if (existing !== undefined && getStackName(existing) !== stack)
    throw nameConflict(tx.visibility, 'service', sent.Name ?? '', getStackName(existing))
  const spec =
    existing === undefined
      ? normaliseServiceSpec(sent)
      : keepOrder(normaliseServiceSpec(keepDeployedValues(sent, existing), existing.spec), existing.spec)
  // A rollback sends stored specs, which the user cannot correct. A file with a misspelt label is refused.
  validateServiceSpec(spec, rollbackTo === undefined ? {} : spec)
  if (existing !== undefined && getServiceMode(spec) !== getServiceMode(existing.spec)) {
    throw badRequest(
      `its mode cannot change from ${getServiceMode(existing.spec)} to ${getServiceMode(spec)}: run ${quoteCommand(argv('skep down', spec.Name))}, and deploy again`,
    )
  }
  if (existing !== undefined) checkKeepsNodes(tx, existing, spec)
  const planned = { name: spec.Name, existing, spec }
  // Nobody expects a label to interrupt a database.
  if (isActivePassive(spec.Labels) !== isActivePassive(existing?.spec.Labels) && replacesTasks(tx, planned))
    return { ...planned, note: 'restarts its database once' }
  const mountsOtherFiles =
    existing !== undefined && changesOriginals(tx, existing, spec, args.stack.originals)
  if (mountsOtherFiles && !replacesAllTasks(tx, planned))
    return { ...planned, spec: forceUpdate(spec), note: 'restarts to mount the files of this directory' }
  // An open connection to a withdrawn address survives the new firewall rules, and ends only with its task.
  const needsNewTasks = losesAddress(planned) || migratesAgain(tx, planned)
  return needsNewTasks && !replacesAllTasks(tx, planned) ? { ...planned, spec: forceUpdate(spec) } : planned
}

/**
 * Whether a database migration (a service that runs to completion) is deployed again after a rollback. It then needs a
 * new task, even if its last task ran the same spec, because a user may have restored the database since.
 */
function migratesAgain(tx: Tx, { existing, spec }: PlannedService): boolean {
  return existing?.isComplete === true && mustComplete(tx, existing) && !isSameRelease(spec, existing.spec)
}

/**
 * Whether the new spec closes a published port on a host address where it was open (label `skep.publish-addr`).
 * Compares addresses and subnets as text.
 */
function losesAddress({ existing, spec }: PlannedService): boolean {
  if (existing === undefined) return false
  const before = publishAddrsOfPorts(parseNetworkLabels(existing.spec.Labels).publishAddr)
  const after = publishAddrsOfPorts(parseNetworkLabels(spec.Labels).publishAddr)
  return (spec.EndpointSpec?.Ports ?? []).some(({ PublishedPort = 0, TargetPort = 0, Protocol = 'tcp' }) => {
    const old = before(PublishedPort, TargetPort, Protocol)
    const kept = new Set(after(PublishedPort, TargetPort, Protocol))
    return kept.size > 0 && (old.length === 0 || old.some((address) => !kept.has(address)))
  })
}

/** Refuses constraints that exclude all nodes from a global service, because a typo would stop it at once. */
function checkKeepsNodes(tx: Tx, existing: Service, spec: WithName<ServiceSpec>): void {
  const hasNode = (service: Service) =>
    tx.nodes.list().some((node) => node.witness !== true && meetsConstraints(service, node))
  if (!isGlobal(spec) || isJob(spec)) return
  if (hasNode({ ...existing, spec }) || !hasNode(existing)) return
  const constraints = spec.TaskTemplate?.Placement?.Constraints?.join(', ')
  throw new SwarmError(
    'InvalidArgument',
    `no node meets its constraints (${constraints}), so all its tasks would stop: correct them, or label a node first`,
    { details: { field: 'TaskTemplate.Placement.Constraints' } },
  )
}

function replacesTasks(tx: Tx, { existing, spec }: PlannedService): boolean {
  return existing !== undefined && predictSpecEffect(tx, existing, spec).replaced > 0
}

function replacesAllTasks(tx: Tx, { existing, spec }: PlannedService): boolean {
  return existing === undefined || predictSpecEffect(tx, existing, spec).kept === 0
}

/** Returns the names of the services whose tasks the deployment replaces, directly or through `restart: true`. */
function findRenewedServices(
  tx: Tx,
  planned: readonly PlannedService[],
  dependencies: StackSpec['dependencies'],
): ReadonlySet<string> {
  const renewed = new Set(planned.filter((service) => replacesTasks(tx, service)).map(({ name }) => name))
  for (const name of renewed) {
    for (const { serviceName, dependsOn, restart } of dependencies)
      if (restart && dependsOn === name) renewed.add(serviceName)
  }
  return renewed
}

function forceUpdate(spec: WithName<ServiceSpec>): WithName<ServiceSpec> {
  const { TaskTemplate: task = {} } = spec
  return { ...spec, TaskTemplate: { ...task, ForceUpdate: (task.ForceUpdate ?? 0) + 1 } }
}

/**
 * Rejects dependencies that can never be met, such as a missing service or a cycle.
 * @throws {SwarmError} InvalidArgument.
 */
function checkDependencies(
  tx: Tx,
  planned: readonly PlannedService[],
  dependencies: StackSpec['dependencies'],
): void {
  for (const { serviceName, dependsOn, condition } of dependencies) {
    const spec =
      planned.find(({ name }) => name === dependsOn)?.spec ??
      tx.services.by('name', dependsOn.toLowerCase())[0]?.spec
    if (spec === undefined) {
      throw badRequest(`service ${serviceName} depends on ${dependsOn}, which does not exist`)
    }
    if (condition !== 'completed' || isJob(spec)) continue
    if (getRestartRules(spec.TaskTemplate?.RestartPolicy).condition === 'any') {
      throw badRequest(
        `service ${serviceName} waits for ${dependsOn} to complete, but ${dependsOn} restarts whenever it ends: set its restart policy to "no" or "on-failure"`,
      )
    }
  }
  const names = planned.map(({ name }) => name)
  const listDependencies = (name: string) =>
    dependencies.filter(({ serviceName }) => serviceName === name).map(({ dependsOn }) => dependsOn)
  const cycle = findCycle(names, listDependencies)
  if (cycle !== undefined) throw badRequest(`services depend on each other: ${cycle.join(' -> ')}`)
}

function getRegistry({ TaskTemplate: task }: ServiceSpec): string {
  return parseImageReference(task?.ContainerSpec?.Image ?? '')?.domain ?? ''
}

/** Skips the port check of a single service. `applyServices` checks the ports once all services are written. */
const checkedLater = (): void => undefined

function applyService(
  { env }: ControlContext,
  tx: Tx,
  { name, existing, spec }: PlannedService,
  more: { readonly dependsOn: readonly Dependency[]; readonly registryAuth: string | undefined },
): StackChange {
  const { dependsOn } = more
  const auth = more.registryAuth !== undefined && { registryAuth: more.registryAuth }
  const waits = {
    dependsOn: dependsOn.length === 0 ? undefined : dependsOn,
    waitsFor: describeWaiting(dependsOn),
  }
  if (existing === undefined) {
    const id = newId(env)
    addService(tx, { id, spec, ...auth }, checkedLater)
    if (dependsOn.length > 0) tx.update('services', id, waits)
    return { kind: 'service', name, action: 'create', after: spec }
  }
  const { id, version, spec: before } = existing
  if (isDeepStrictEqual(spec, before)) {
    const { registryAuth } = existing
    // An unchanged service does not wait for its dependencies. New registry credentials are still stored, because other
    // nodes may need to pull the image later.
    const next = {
      dependsOn: waits.dependsOn,
      registryAuth: more.registryAuth ?? registryAuth,
    }
    if (!isDeepStrictEqual(next, { dependsOn: existing.dependsOn, registryAuth })) {
      tx.update('services', id, next)
    }
    return { kind: 'service', name, action: 'keep' }
  }
  const { replaced, kept } = predictSpecEffect(tx, existing, spec)
  changeService(tx, { id, version, spec, ...auth, registryAuthFrom: 'spec', rollback: 'none' }, checkedLater)
  const keepsTasks = replaced === 0 && kept > 0
  // If the tasks are unchanged, do not wait for dependencies. That would only block their restarts.
  const skipsWait = keepsTasks && existing.cron === undefined
  tx.update('services', id, skipsWait ? { dependsOn: waits.dependsOn } : waits)
  return {
    kind: 'service',
    name,
    action: 'update',
    before,
    after: spec,
    ...(keepsTasks && { keepsTasks }),
  }
}

/** Keeps values that a Compose file cannot set: `ForceUpdate`, which only grows, and the digest and platforms resolved for a tag. */
function keepDeployedValues(spec: ServiceSpec, { spec: before }: Service): ServiceSpec {
  const container = spec.TaskTemplate?.ContainerSpec
  const former = before.TaskTemplate?.ContainerSpec?.Image ?? ''
  const sent = container?.Image ?? ''
  // If the image tag is unchanged, stay pinned to the digest that is already deployed. Locally built images are the
  // exception, because no registry has their digest.
  const keepsDigest = !sent.includes('@') && isSameTag(sent, former) && !usesLocalImage(before.Labels)
  // Carry over the service's platform list only if it came from the registry, along with the digest. A list that came
  // from the previous Compose file must not be carried over.
  const Platforms =
    keepsDigest && former.includes('@') ? before.TaskTemplate?.Placement?.Platforms : undefined
  return {
    ...spec,
    TaskTemplate: {
      ...spec.TaskTemplate,
      ...(Platforms !== undefined && { Placement: { Platforms, ...spec.TaskTemplate?.Placement } }),
      ForceUpdate: Math.max(spec.TaskTemplate?.ForceUpdate ?? 0, before.TaskTemplate?.ForceUpdate ?? 0),
      ContainerSpec: { ...container, ...(keepsDigest && { Image: former }) },
    },
  }
}

/**
 * Asks the orchestrator to start the service's replicas that are down or stopped, and resumes a paused update. The spec
 * stays as it is, so the other replicas keep their tasks.
 * @returns how this shows in the deployment's plan.
 */
function retrySlots(tx: Tx, service: Service): Partial<StackChange> {
  // A service that exits by itself, and that no other service waits for, is a set-up script. Each deployment runs it
  // again, even if a rollback has marked it as complete.
  if (service.isComplete && !mustComplete(tx, service))
    return retrySlots(tx, tx.update('services', service.id, { isComplete: undefined }))
  const tasks = planRetry(tx, service)
  // Each deployment resets a slot's count of failures.
  for (const { id, restart } of tx.tasks.by('service', service.id).filter(isActiveTask))
    if (restart?.failures) tx.update('tasks', id, { restart: { ...restart, failures: 0 } })
  const isUnfinished = isPaused(service) || listSlots(tx, service).some((slot) => isLeftBehind(service, slot))
  if (isUnfinished || isRollback(service)) tx.update('services', service.id, resumeUpdate(tx, service))
  if (service.isStopped) resumeService(tx, service)
  else if (tasks.length === 0)
    return isUnfinished ? { action: 'update', note: 'continues its unfinished update' } : {}
  for (const { id } of tasks) tx.update('tasks', id, { requested: { retry: true } })
  const waitsFor = describeWaiting(service.dependsOn ?? [])
  if (waitsFor !== undefined) tx.update('services', service.id, { waitsFor })
  if (service.isStopped) return { action: 'update', note: 'starts again after its stop' }
  const replicas = tasks.length === 1 ? '1 replica that is' : `${tasks.length} replicas that are`
  return { action: 'update', note: `starts ${replicas} down` }
}
