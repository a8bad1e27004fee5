// Brings back the services that a failed deployment has removed first, as for a rename that keeps its port.
import type { Env } from '../../env/env.js'
import { newId } from '../../env/id.js'
import { getStackVisibility } from '../../model/access/visibility.js'
import { SwarmError, wrongState } from '../../model/errors.js'
import { repositoryOfImage } from '../../model/images/image-reference.js'
import type { Deployment, Service } from '../../model/objects.js'
import { isSwitchedOff } from '../../model/services/releases.js'
import type { ServiceSpec, WithName } from '../../model/spec/index.js'
import type { Tx } from '../../store/store.js'
import { obstacleToDeployer } from '../deployer-rules/stored-intent.js'
import { admitService, type ControlPart } from '../control/context.js'
import { findNetwork, findService } from '../control/lookup.js'
import { addService } from '../control/services/create.js'
import { deleteService } from '../control/services/remove.js'
import { findNeededResource } from '../control/stacks/prune.js'
import { protectionObstacle, withCommonAccessRules } from '../orchestrator/update/rollback-spec.js'
import { mayHaveStarted } from '../policy/current-task.js'
import { stopService } from '../policy/stop-service.js'
import { deployedServices, rollbackTarget, type Attempted } from '../policy/deployments.js'

/**
 * Recreates the services that a halted deployment removed, and clears `Attempt.displaced`. Only logs a refusal.
 * @param write runs a transaction, unless another attempt has begun.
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
 * Recreates each displaced service whose successors, the new services that replaced it, have all failed or are blocked.
 * A successor loses its ports and routes, but stays for its logs. If it also conflicts otherwise, such as over data, it
 * is removed. If such a successor has already started, the old service is not recreated. As in a rollback, a site
 * returns only if it can be as strict as both versions. A service returns stopped if it, or its successor, was switched off.
 * @throws {SwarmError} if a user could not create such a service now either.
 */
function bringBack(env: Env, parts: readonly ControlPart[], tx: Tx, deployment: Attempted): void {
  const { cause, displaced = [], resumed = [], byDeployer } = deployment.attempt
  const good = rollbackTarget(tx, deployment)
  if (good === undefined) return
  const isLost = ({ spec, waitsFor }: Service) =>
    (spec.Name === cause?.serviceName || waitsFor !== undefined) &&
    good.services.every(({ Name }) => Name !== spec.Name)
  const deployed = deployedServices(tx, deployment)
  // The features' checks must not take this write for an administrator's.
  if (byDeployer) tx.visibility = getStackVisibility(good.stack)
  for (const stored of good.services.filter(({ Name }) => displaced.includes(Name))) {
    const spec = withNetworkIds(tx, stored)
    const successors = deployed.filter((service) => findNeededResource(tx, { spec }, service.spec))
    const rivals = successors.filter((successor) =>
      findNeededResource(tx, { spec }, unpublished(successor.spec)),
    )
    if (!successors.every(isLost) || rivals.some(({ id }) => tx.tasks.by('service', id).some(mayHaveStarted)))
      continue
    if (successors.some((successor) => protectionObstacle(tx, successor.spec, spec))) continue
    if (byDeployer) for (const { spec: old } of successors) mustAllow(obstacleToDeployer(tx, old))
    for (const successor of successors) {
      if (rivals.includes(successor)) deleteService(tx, successor.id)
      else unpublishSuccessor(tx, successor)
    }
    const id = newId(env)
    const protectedSpec = successors.reduce(
      (old, successor) => withCommonAccessRules(tx, successor.spec, old),
      spec,
    )
    if (byDeployer) mustAllow(obstacleToDeployer(tx, undefined, protectedSpec))
    create(tx, id, protectedSpec, good, deployed)
    if (resumed.includes(spec.Name) || successors.some(isSwitchedOff)) stopService(tx, findService(tx, id))
    admitService(parts, tx, id)
  }
}

function mustAllow(obstacle: string | undefined): void {
  if (obstacle !== undefined) throw wrongState(obstacle)
}

function withNetworkIds(tx: Tx, spec: WithName<ServiceSpec>): WithName<ServiceSpec> {
  const Networks = spec.TaskTemplate?.Networks?.map((attachment) => ({
    ...attachment,
    Target: findNetwork(tx, attachment.Target ?? '').id,
  }))
  return { ...spec, TaskTemplate: { ...spec.TaskTemplate, ...(Networks && { Networks }) } }
}

function unpublished(spec: WithName<ServiceSpec>): WithName<ServiceSpec> {
  const { Ports: _, ...EndpointSpec } = spec.EndpointSpec ?? {}
  const kept = Object.entries(spec.Labels ?? {}).filter(
    ([name]) => !/^skep\.(http|update\.errors)\b/.test(name),
  )
  return { ...spec, EndpointSpec, Labels: Object.fromEntries(kept) }
}

/** Takes a failed successor's ports and routes away. Pauses its update, so that the status keeps showing the failure. */
function unpublishSuccessor(tx: Tx, { id, spec, version, endpoint }: Service): void {
  const message = 'its ports and routes went back to the service that it was to replace'
  tx.update('services', id, {
    spec: unpublished(spec),
    specVersion: version,
    // The allocator would free the ports only after this transaction.
    endpoint: endpoint && { ...endpoint, ports: [] },
    good: undefined,
    slotReleases: undefined,
    updateStatus: { state: 'paused', startedAtMs: tx.nowMs, message },
  })
}

/**
 * Recreates a service from the history. That has no registry logins, so it reuses the login of a `deployed` service
 * with the same image repository.
 */
function create(
  tx: Tx,
  id: string,
  spec: WithName<ServiceSpec>,
  good: Deployment,
  deployed: readonly Service[],
): void {
  const { registryAuth = '' } =
    deployed.find((service) => repositoryOfImage(service.spec) === repositoryOfImage(spec)) ?? {}
  addService(tx, { id, spec, registryAuth })
  const isOwn = ({ serviceName }: { readonly serviceName: string }) => serviceName === spec.Name
  tx.update('services', id, {
    compose: good.composeServices?.find(isOwn),
    dependsOn: good.dependencies.filter(isOwn),
  })
}
