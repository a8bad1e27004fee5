// A deployment normally removes obsolete services last. But it removes one early if a new service needs its port, route
// or data, as when `web` is renamed to `app`. The old service is then "displaced", and the new one is its "successor".
// This file recreates the displaced services if the deployment fails.
import type { Env } from '../../env/env.js'
import { newId } from '../../env/id.js'
import { getStackVisibility } from '../../model/access/visibility.js'
import { SwarmError, wrongState } from '../../model/errors.js'
import { repositoryOfImage } from '../../model/images/image-reference.js'
import { holdsAddress } from '../../model/networks/fixed-addresses.js'
import type { Deployment, Service } from '../../model/objects.js'
import { findSidecarObstacle } from '../orchestrator/update/rollback-reach.js'
import { isSwitchedOff, onlyNewestRelease } from '../../model/services/releases.js'
import type { ServiceSpec, WithName } from '../../model/spec/index.js'
import type { Tx } from '../../store/store.js'
import { findObstacleToDeployer } from '../deployer-rules/stored-intent.js'
import { admitService, type ControlPart } from '../control/context.js'
import { findNetwork, findService } from '../control/lookup.js'
import { addService } from '../control/services/create.js'
import { deleteService } from '../control/services/remove.js'
import { findNeededResource } from '../control/stacks/prune.js'
import { findProtectionObstacle, withCommonAccessRules } from '../orchestrator/update/rollback-spec.js'
import { mayHaveStarted } from '../policy/current-task.js'
import { stopService } from '../policy/stop-service.js'
import { listDeployedServices, findLastGoodDeployment, type Attempted } from '../policy/deployments.js'
import { findDeployedSpec, listDeployedSpecs } from '../releases/deployed.js'

/**
 * Recreates the displaced services of a failed deployment, and clears `Attempt.displaced`. If a service is refused by
 * the usual checks, this logs a warning and does not try again.
 * @param write runs a transaction, unless the stack has been deployed again meanwhile.
 */
export async function settleDisplaced(
  env: Env,
  parts: readonly ControlPart[],
  deployment: Attempted,
  write: (change: (tx: Tx) => void) => Promise<void>,
): Promise<void> {
  const { displaced: _, ...attempt } = deployment.attempt
  const settle = (tx: Tx) => tx.update('deployments', deployment.id, { attempt })
  try {
    await write((tx) => {
      bringBack(env, parts, tx, deployment)
      settle(tx)
    })
  } catch (error) {
    if (!(error instanceof SwarmError) || error.code === 'Unavailable') throw error
    env.log.warn({ err: error, stack: deployment.stack }, 'could not bring back a removed service')
    await write(settle)
  }
}

/**
 * Recreates each displaced service from the last deployment that worked, if `mayReturn` allows it.
 * @throws {SwarmError} if a user could not create such a service now either.
 */
function bringBack(env: Env, parts: readonly ControlPart[], tx: Tx, deployment: Attempted): void {
  const { displaced = [], resumed = [], byDeployer } = deployment.attempt
  const lastGood = findLastGoodDeployment(tx, deployment)
  if (lastGood === undefined) return
  const deployed = listDeployedServices(tx, deployment)
  // A deployer is a user who is restricted to certain stacks. The admission checks must apply that user's restrictions
  // to this write too, and not treat it as an administrator's.
  if (byDeployer) tx.visibility = getStackVisibility(lastGood.stack)

  for (const storedSpec of listDeployedSpecs(lastGood)) {
    if (!displaced.includes(storedSpec.Name)) continue
    const spec = withNetworkIds(tx, storedSpec)
    const conflicts = findConflicts(tx, spec, deployed)
    if (!mayReturn(tx, spec, conflicts, deployment, lastGood)) continue

    const { successors, rivals } = conflicts
    if (byDeployer) {
      for (const successor of successors) throwIfRefused(findObstacleToDeployer(tx, successor.spec))
    }
    for (const successor of successors) {
      // A successor stays if it can, so that the user can read its logs. Its tasks cannot give up an address.
      if (rivals.includes(successor) || holdsAddress(successor.spec.Labels)) deleteService(tx, successor.id)
      else unpublishSuccessor(tx, successor)
    }

    const id = newId(env)
    let protectedSpec = spec
    for (const successor of successors)
      protectedSpec = withCommonAccessRules(tx, successor.spec, protectedSpec)
    if (byDeployer) throwIfRefused(findObstacleToDeployer(tx, undefined, protectedSpec))
    create(tx, id, protectedSpec, lastGood, deployed)
    const wasSwitchedOff = resumed.includes(spec.Name) || successors.some(isSwitchedOff)
    if (wasSwitchedOff) stopService(tx, findService(tx, id))
    admitService(parts, tx, id)
  }
}

interface Conflicts {
  /** The new services that use a port, a route, an address or data of the displaced service. */
  readonly successors: readonly Service[]
  /**
   * The successors that would conflict with the displaced service even without their ports and routes, for example over
   * a volume.
   */
  readonly rivals: readonly Service[]
}

function findConflicts(tx: Tx, spec: WithName<ServiceSpec>, deployed: readonly Service[]): Conflicts {
  const successors = deployed.filter((service) => findNeededResource(tx, { spec }, service.spec))
  const rivals = successors.filter((service) =>
    findNeededResource(tx, { spec }, withoutPortsAndRoutes(service.spec)),
  )
  return { successors, rivals }
}

/** Whether the displaced service with this spec can take the place of its successors again. */
function mayReturn(
  tx: Tx,
  spec: WithName<ServiceSpec>,
  { successors, rivals }: Conflicts,
  deployment: Attempted,
  lastGood: Deployment,
): boolean {
  // A successor gives way only if it is new in this deployment, and has failed or still waits for a dependency.
  for (const successor of successors) {
    const name = successor.spec.Name
    const isCulprit = name === deployment.attempt.cause?.serviceName
    if (!isCulprit && successor.waitsFor === undefined) return false
    if (findDeployedSpec(lastGood, name) !== undefined) return false
  }
  // A rival that has started may have upgraded the data.
  for (const rival of rivals) {
    if (tx.tasks.by('service', rival.id).some(mayHaveStarted)) return false
  }
  // As in a rollback, the old site must not admit clients that the new one refuses, nor leave its VPN.
  return !successors.some(
    (successor) =>
      findProtectionObstacle(tx, successor.spec, spec) ?? findSidecarObstacle(successor.spec, spec),
  )
}

function throwIfRefused(obstacle: string | undefined): void {
  if (obstacle !== undefined) throw wrongState(obstacle)
}

function withNetworkIds(tx: Tx, spec: WithName<ServiceSpec>): WithName<ServiceSpec> {
  const Networks = spec.TaskTemplate?.Networks?.map((attachment) => ({
    ...attachment,
    Target: findNetwork(tx, attachment.Target ?? '').id,
  }))
  return { ...spec, TaskTemplate: { ...spec.TaskTemplate, ...(Networks && { Networks }) } }
}

function withoutPortsAndRoutes(spec: WithName<ServiceSpec>): WithName<ServiceSpec> {
  const { Ports: _, ...EndpointSpec } = spec.EndpointSpec ?? {}
  const kept = Object.entries(spec.Labels ?? {}).filter(
    ([name]) => !/^skep\.(http|ip|update\.errors)\b/.test(name),
  )
  return { ...spec, EndpointSpec, Labels: Object.fromEntries(kept) }
}

/** Takes a failed successor's ports and routes away. Pauses its update, so that the status keeps showing the failure. */
function unpublishSuccessor(tx: Tx, { id, spec, version, endpoint }: Service): void {
  const message = 'its ports and routes went back to the service that it was to replace'
  tx.update('services', id, {
    spec: withoutPortsAndRoutes(spec),
    specVersion: version,
    // The allocator would free the ports only after this transaction.
    endpoint: endpoint && { ...endpoint, ports: [] },
    ...onlyNewestRelease,
    updateStatus: { state: 'paused', startedAtMs: tx.nowMs, message },
  })
}

/** Recreates a service from the stack's history. */
function create(
  tx: Tx,
  id: string,
  spec: WithName<ServiceSpec>,
  lastGood: Deployment,
  deployed: readonly Service[],
): void {
  // The history stores no registry logins, so borrow one from a service with the same image repository.
  const lender = deployed.find((service) => repositoryOfImage(service.spec) === repositoryOfImage(spec))
  addService(tx, { id, spec, registryAuth: lender?.registryAuth ?? '' })
  tx.update('services', id, {
    compose: lastGood.composeServices?.find(({ serviceName }) => serviceName === spec.Name),
    dependsOn: lastGood.dependencies.filter(({ serviceName }) => serviceName === spec.Name),
  })
}
