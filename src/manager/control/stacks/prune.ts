// Removes the services and networks that a stack no longer lists, and removes whole stacks. A deployment normally
// defers its removals until it has succeeded, so that a failed deployment leaves the old services running.
import { createHash } from 'node:crypto'
import { byText } from '../../../env/order.js'
import { getStackVisibility } from '../../../model/access/visibility.js'
import type { Pruned } from '../../../model/stacks/deployment.js'
import { listFixedAddresses, listMacAddresses } from '../../../model/networks/fixed-addresses.js'
import { formatPublishedPort } from '../../../model/networks/host-ports.js'
import { joinedNetworks } from '../../../model/networks/joined-networks.js'
import type { Service } from '../../../model/objects.js'
import { isOneOff } from '../../../model/services/one-off.js'
import { listWritableMounts } from '../../../model/volumes/service-data.js'
import { isSamePrefix, listSitePrefixes } from '../../../model/services/sites.js'
import type { ServiceSpec } from '../../../model/spec/index.js'
import { getPreparedService, isPreStartJob } from '../../../model/stacks/pre-start.js'
import { getStackName } from '../../../model/stacks/stack.js'
import { hasPlacementError, isActiveTask } from '../../../model/tasks/task-predicates.js'
import { type Tx, type View, createTimedView } from '../../../store/store.js'
import { findObstacleToDeployer } from '../../deployer-rules/stored-intent.js'
import { listDeployedServices, type Attempted } from '../../policy/deployments.js'
import { listTasksInTheWay } from '../../scheduler/index.js'
import type { ControlContext } from '../context.js'
import { writeOrPreview } from '../dry-run.js'
import type { StackChange, Control, WriteArgs } from '../interface.js'
import { findObstacleToRemoval } from '../networks.js'
import { findObstacleToFileRemoval } from '../secrets.js'
import { deleteService } from '../services/remove.js'
import { forgetRemovedStack } from '../stack-history.js'
import { outdatedError } from '../../../model/errors.js'

/**
 * Handles the services that a stack no longer lists. It removes a service at once only if a new service needs its
 * route, port, address or data, if it has never run, or if the new stack has no services. Other removals are deferred.
 */
export function* dropServices(
  tx: Tx,
  services: readonly Service[],
  specs: readonly ServiceSpec[],
  prunes: boolean,
): Generator<StackChange> {
  const names = new Set(specs.map(({ Name }) => Name))
  for (const service of services) {
    const { id, spec: before, cron } = service
    const { Name: name } = before
    if (names.has(name) || isOneOff(before)) continue
    const obstacle = tx.byDeployer ? findObstacleToDeployer(tx, before) : undefined
    // The job of a removed `pre_start` hook is a part of its service, and no orphan.
    const isFormerHook = isPreStartJob(before) && names.has(getPreparedService(before))
    if (!(prunes || isFormerHook) || obstacle !== undefined) {
      yield {
        kind: 'service',
        name,
        before,
        action: 'leave',
        ...(obstacle !== undefined && { note: obstacle }),
      }
      continue
    }
    const change = { kind: 'service', name, before, action: 'remove' } as const
    const note = describeConflict(tx, service, specs)
    const hasRun = cron !== undefined || tx.tasks.by('service', id).some(({ nodeId }) => nodeId !== undefined)
    if (note === undefined && hasRun && specs.length > 0) {
      yield { ...change, isDeferred: true }
      continue
    }
    deleteService(tx, id)
    yield note === undefined ? change : { ...change, note }
  }
}

/** Returns a note for the plan if one of the new specs needs a route, port or data of the old service. */
function describeConflict(view: View, old: Service, specs: readonly ServiceSpec[]): string | undefined {
  for (const spec of specs) {
    const [existing] = view.services.by('name', spec.Name?.toLowerCase())
    const needed = findNeededResource(view, old, spec, existing)
    if (needed !== undefined) return `removed first, because ${spec.Name} needs its ${needed}`
  }
  return undefined
}

/**
 * Names a route or other resource of the `old` service that `spec` needs. Ignores those that `existing`, the current
 * version of that service, already shares with it.
 */
export function findNeededResource(
  view: View,
  old: Pick<Service, 'endpoint'> & { readonly spec: ServiceSpec },
  spec: ServiceSpec,
  existing?: Service,
): string | undefined {
  const routes = listSitePrefixes(old.spec.Labels)
  const route = listSitePrefixes(spec.Labels).find((prefix) =>
    routes.some((other) => isSamePrefix(prefix, other)),
  )
  if (route !== undefined) return `route ${route.host}${route.path}`
  const taken = listClaims(view, old)
  const shared = existing === undefined ? [] : listClaims(view, existing)
  return listClaims(view, { spec }).find((claim) => taken.includes(claim) && !shared.includes(claim))
}

/** Describes what a service needs exclusively: its published ports and addresses, the host's network, and its data. */
function listClaims(
  view: View,
  { spec, endpoint }: Pick<Service, 'endpoint'> & { readonly spec: ServiceSpec },
): readonly string[] {
  const ports = [...(spec.EndpointSpec?.Ports ?? []), ...(endpoint?.ports ?? [])]
  const isOnHost = joinedNetworks(spec).some(({ Target }) => view.networks.get(Target)?.spec.Name === 'host')
  const claims = ports
    .filter(({ PublishedPort }) => PublishedPort)
    .map((port) => `port ${formatPublishedPort(port)}`)
  if (isOnHost) claims.push("ports in the host's network")
  for (const { networkName, address } of [
    ...listFixedAddresses(spec.Labels),
    ...listMacAddresses(spec.Labels),
  ])
    claims.push(`address ${address} in ${networkName}`)
  for (const { Source } of listWritableMounts(spec)) claims.push(`data in ${Source}`)
  return claims
}

/**
 * Removes services ahead of their deferred pruning, if a new task cannot be scheduled only because they reserve the
 * resources that it needs.
 */
export function pruneToFreeResources(tx: Tx, deployment: Attempted): void {
  const activeTasks = ({ id }: { readonly id: string }) => tx.tasks.by('service', id).filter(isActiveTask)
  const old = deployment.attempt.pruned
    .filter(({ id }) => findObstacleToPruning(tx, deployment, id) === undefined)
    .flatMap(activeTasks)
  for (const service of listDeployedServices(tx, deployment)) {
    if (service.waitsFor !== undefined) continue
    const task = activeTasks(service).find(hasPlacementError)
    if (task === undefined) continue
    for (const { serviceId = '' } of listTasksInTheWay(createTimedView(tx), task, old)) {
      if (tx.services.get(serviceId) !== undefined) deleteService(tx, serviceId)
    }
  }
}

/** Removes the deferred objects of a deployment that is done. @returns all of them, with the reasons why some stay. */
export function prune(tx: Tx, deployment: Attempted): readonly Pruned[] {
  const { stack, attempt } = deployment
  for (const { id } of tx.services.by('stack', stack)) {
    const isPruned = attempt.pruned.some((pruned) => pruned.id === id)
    if (isPruned && findObstacleToPruning(tx, deployment, id) === undefined) deleteService(tx, id)
  }
  return attempt.pruned.map((object) => {
    const network = tx.networks.get(object.id)
    const obstacle =
      network === undefined
        ? findObstacleToPruning(tx, deployment, object.id)
        : findObstacleToRemoval(tx, network, getStackVisibility(getStackName(network)))
    if (obstacle !== undefined) return { ...object, obstacle }
    if (network !== undefined) tx.remove('networks', network.id)
    return object
  })
}

/**
 * Says why a deployer (a user who is limited to its stacks) may no longer prune this service: an administrator may have
 * changed it since the deployment began.
 */
function findObstacleToPruning(view: View, { stack, attempt }: Attempted, id: string): string | undefined {
  const service = view.services.get(id)
  if (service === undefined || getStackName(service) !== stack || !attempt.byDeployer) return undefined
  return findObstacleToDeployer(view, service.spec)
}

export function removeStack(
  context: ControlContext,
  { name, dryRun, basis: planned, endsCopy = false }: WriteArgs<'removeStack'>,
): ReturnType<Control['removeStack']> {
  return writeOrPreview(context, dryRun, (tx) => {
    const basis = hashObjects(tx, name)
    const changes = [...removeObjects(context.parts, tx, name, endsCopy)]
    // If no object is left to remove, accept an outdated plan. The client may repeat the request to delete the
    // remaining volumes.
    const removesObjects = changes.some(({ action }) => action === 'remove')
    if (planned !== undefined && planned !== basis && removesObjects)
      throw outdatedError('stack', name, 'basis', 'the plan was made')
    return { basis, changes }
  })
}

/** Identifies the objects of a stack, and the specs of its services. One-off tasks come and go, so they do not count. */
function hashObjects(view: View, stack: string): string {
  const hash = createHash('sha256')
  for (const { id, spec } of view.services.by('stack', stack).toSorted(byText((service) => service.id))) {
    if (!isOneOff(spec)) hash.update(JSON.stringify([id, spec]))
  }
  for (const table of [view.networks, view.secrets, view.configs]) {
    const ids = table.by('stack', stack).map(({ id }) => id)
    hash.update(JSON.stringify(ids.sort()))
  }
  return hash.digest('hex')
}

export function* removeObjects(
  parts: ControlContext['parts'],
  tx: Tx,
  stack: string,
  endsCopy: boolean,
): Generator<StackChange> {
  const services = tx.services.by('stack', stack).toSorted(byText((service) => service.spec.Name))
  for (const { id, spec } of services) {
    deleteService(tx, id)
    yield { kind: 'service', name: spec.Name, action: 'remove' }
  }
  forgetRemovedStack(tx, stack)

  // Find all obstacles before the first of these objects is removed.
  const others: {
    kind: 'network' | 'secret' | 'config'
    id: string
    name: string
    note: string | undefined
  }[] = []
  for (const network of tx.networks.by('stack', stack)) {
    others.push({
      kind: 'network',
      id: network.id,
      name: network.spec.Name,
      note: findObstacleToRemoval(tx, network),
    })
  }
  for (const kind of ['secret', 'config'] as const) {
    for (const file of tx[`${kind}s`].by('stack', stack)) {
      others.push({
        kind,
        id: file.id,
        name: file.spec.Name,
        note: findObstacleToFileRemoval(parts, tx, kind, file),
      })
    }
  }
  for (const { kind, id, name, note } of others) {
    if (note === undefined) {
      tx.remove(`${kind}s`, id)
      yield { kind, name, action: 'remove' }
    } else {
      yield { kind, name, action: 'leave', note }
    }
  }

  if (tx.stackCopies.get(stack) === undefined) return
  if (endsCopy)
    tx.update('stackCopies', stack, { state: 'removing', obstacle: undefined, hasExpired: undefined })
  yield { kind: 'copy', name: stack, action: endsCopy ? 'remove' : 'leave' }
}
