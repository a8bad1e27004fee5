import { isDeepStrictEqual } from 'node:util'
import { newId } from '../../env/id.js'
import { findCycle, waitingText, type Dependency } from '../../model/dependencies.js'
import { SwarmError } from '../../model/errors.js'
import { parseImageReference } from '../../model/image-reference.js'
import type { Service } from '../../model/objects.js'
import type { ServiceSpec } from '../../model/spec/index.js'
import { stackImageLabel } from '../../model/stack.js'
import type { Tx } from '../../store/store.js'
import type { ControlContext } from '../context.js'
import type { Control, StackChange, StackSpec } from '../interface.js'
import { addService } from '../services/create.js'
import { normaliseServiceSpec } from '../services/normalise.js'
import { changeService } from '../services/update.js'
import { isJob, validateServiceSpec } from '../services/validate-spec.js'
import { hasCompletedTask, withDefaultRestart } from './default-restart.js'
import { mustRunAgain, isFailureOver } from './former-failures.js'
import { keepOrder } from './keep-order.js'

interface PlannedService {
  readonly name: string
  readonly existing: Service | undefined
  readonly spec: ServiceSpec
}

/**
 * Creates and changes services of a stack.
 * @param specs name networks, configs and secrets by ID.
 */
export function applyServices(
  context: ControlContext,
  tx: Tx,
  { stack: { dependencies }, registryAuths = {} }: Parameters<Control['deployStack']>[0],
  specs: readonly ServiceSpec[],
): readonly StackChange[] {
  const planned = specs.map((sent) => planService(tx, sent))
  checkDependencies(tx, planned, dependencies)
  const renewed = new Set(planned.filter(getsNewTasks).map(({ name }) => name))
  return planned.map((service) => {
    const dependsOn = dependencies.filter(({ serviceName }) => serviceName === service.name)
    const mustRestart = dependsOn.some(({ dependsOn: other, restart }) => restart && renewed.has(other))
    const isForced = mustRestart && service.existing !== undefined && !getsNewTasks(service)
    const wanted = isForced ? { ...service, spec: forced(service.spec) } : service
    return applyService(context, tx, wanted, {
      dependsOn,
      registryAuth: registryAuths[registryOf(service.spec)],
    })
  })
}

function planService(tx: Tx, sent: ServiceSpec): PlannedService {
  const [existing] = tx.services.by('name', (sent.Name ?? '').toLowerCase())
  const spec =
    existing === undefined ? normaliseServiceSpec(withDefaultRestart(sent)) : nextSpec(tx, sent, existing)
  validateServiceSpec(spec)
  return { name: spec.Name ?? '', existing, spec }
}

function nextSpec(tx: Tx, sent: ServiceSpec, existing: Service): ServiceSpec {
  const complete = (spec: ServiceSpec) =>
    keepOrder(normaliseServiceSpec(asBefore(spec, existing)), existing.spec)
  const keepsTasks = (spec: ServiceSpec) => isDeepStrictEqual(spec.TaskTemplate, existing.spec.TaskTemplate)
  const plain = complete(sent)
  // The default alone is no reason to restart a server that `docker stack deploy` created.
  const spec =
    keepsTasks(plain) && !hasCompletedTask(tx, existing) ? plain : complete(withDefaultRestart(sent))
  return keepsTasks(spec) && mustRunAgain(tx, existing) ? forced(spec) : spec
}

function getsNewTasks({ existing, spec }: PlannedService): boolean {
  return existing !== undefined && !isDeepStrictEqual(spec.TaskTemplate, existing.spec.TaskTemplate)
}

function forced(spec: ServiceSpec): ServiceSpec {
  const { TaskTemplate: task = {} } = spec
  return { ...spec, TaskTemplate: { ...task, ForceUpdate: (task.ForceUpdate ?? 0) + 1 } }
}

/** @throws {SwarmError} InvalidArgument for a dependency that would keep its service waiting forever. */
function checkDependencies(
  tx: Tx,
  planned: readonly PlannedService[],
  dependencies: StackSpec['dependencies'],
): void {
  const fail = (text: string) => {
    throw new SwarmError('InvalidArgument', text)
  }
  for (const { serviceName, dependsOn, condition } of dependencies) {
    const spec =
      planned.find(({ name }) => name === dependsOn)?.spec ??
      tx.services.by('name', dependsOn.toLowerCase())[0]?.spec
    if (spec === undefined) {
      fail(`service ${serviceName} depends on ${dependsOn}, which does not exist`)
    } else if (condition === 'completed' && !isJob(spec) && restartsAlways(spec)) {
      fail(
        `service ${serviceName} waits for ${dependsOn} to complete, but ${dependsOn} restarts whenever it ends: set its restart policy to "no" or "on-failure"`,
      )
    }
  }
  const cycle = findCycle(
    planned.map(({ name }) => name),
    (name) => dependencies.flatMap(({ serviceName, dependsOn }) => (serviceName === name ? [dependsOn] : [])),
  )
  if (cycle !== undefined) fail(`services depend on each other: ${cycle.join(' -> ')}`)
}

function restartsAlways({ TaskTemplate: task }: ServiceSpec): boolean {
  return (task?.RestartPolicy?.Condition ?? 'any') === 'any'
}

function registryOf({ TaskTemplate: task }: ServiceSpec): string {
  return parseImageReference(task?.ContainerSpec?.Image ?? '')?.domain ?? ''
}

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
    waitsFor: waitingText(dependsOn),
  }
  if (existing === undefined) {
    const id = newId(env)
    addService(tx, { id, spec, ...auth })
    if (dependsOn.length > 0) tx.update('services', id, waits)
    return { kind: 'service', name, action: 'create', after: spec }
  }
  const { id, version, spec: before } = existing
  if (isDeepStrictEqual(spec, before)) {
    const { registryAuth, updateStatus } = existing
    // An unchanged service does not wait. But it may need the new login when a task moves to another node.
    const next = {
      dependsOn: waits.dependsOn,
      registryAuth: more.registryAuth ?? registryAuth,
      updateStatus: isFailureOver(tx, existing) ? undefined : updateStatus,
    }
    if (!isDeepStrictEqual(next, { dependsOn: existing.dependsOn, registryAuth, updateStatus })) {
      tx.update('services', id, next)
    }
    return { kind: 'service', name, action: 'keep' }
  }
  changeService(tx, { id, version, spec, ...auth, registryAuthFrom: 'spec', rollback: 'none' })
  tx.update('services', id, waits)
  return { kind: 'service', name, action: 'update', before, after: spec }
}

/** Keeps what no Compose file can say: forced updates, and the digest that was found for the image. */
function asBefore(spec: ServiceSpec, { spec: before }: Service): ServiceSpec {
  const container = spec.TaskTemplate?.ContainerSpec
  const named = spec.Labels?.[stackImageLabel]
  const isSameImage = named !== undefined && named === before.Labels?.[stackImageLabel]
  const hasDigest = container?.Image?.includes('@') === true
  const image = isSameImage && !hasDigest ? before.TaskTemplate?.ContainerSpec?.Image : undefined
  return {
    ...spec,
    TaskTemplate: {
      ...spec.TaskTemplate,
      ForceUpdate: before.TaskTemplate?.ForceUpdate ?? 0,
      ContainerSpec: { ...container, ...(image !== undefined && { Image: image }) },
    },
  }
}
