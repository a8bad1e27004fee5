import type { engineOperations } from './engine/index.js'
import type { ArgumentsOf, ResponseOf } from './infer.js'
import { accessOperations } from './access.js'
import { backupOperations } from './backups.js'
import { drillOperations } from './drills.js'
import { cronOperations } from './cron.js'
import { doctorOperation, networkDiffOperation } from './doctor.js'
import { drainOperation, drainPlanOperation, placementOperations } from './placement.js'
import { historyOperations } from './history.js'
import { inspectUploadOperation, storeImageOperation, uploadImageOperation } from './images.js'
import { keyOperations } from './keys.js'
import { localVolumeOperations } from './local-volumes.js'
import { logOperations } from './logs.js'
import { networkOperations } from './networks.js'
import { nodeOperations, swarmOperations } from './swarm.js'
import { pathOperations } from './path.js'
import { planOperations } from './plans.js'
import { pruneOperations } from './prune.js'
import { recoveryOperations } from './recovery.js'
import { secretOperations, configOperations } from './secrets.js'
import { serviceOperations, taskOperations } from './services.js'
import { dashboardProbeOperation, probeOperation, trafficOperation, visitorsOperation } from './sites.js'
import { stackCopyOperations } from './stack-copies.js'
import { stackOperations } from './stacks.js'
import { statusOperations } from './status.js'
import { systemOperations } from './system.js'
import { usageHistoryOperation, usageOperation } from './usage.js'
import { variableOperations } from './variables.js'
import { volumeOperations } from './volumes.js'
import { watchOperation, type execSocket } from './watch.js'
import type { relayedRoutes } from './engine/routes.js'
import { lifecycleOperations, serviceActions } from './lifecycle.js'
import { deploymentOperations } from './progress.js'
import { longOperations } from './long-operations.js'

/** The operations that Skep serves itself. Its clients take their types from this list. */
export const operations = [
  ...Object.values(accessOperations),
  ...Object.values(backupOperations),
  ...Object.values(drillOperations),
  ...Object.values(cronOperations),
  ...Object.values(deploymentOperations),
  ...Object.values(lifecycleOperations),
  ...serviceActions.flatMap(({ stack, service, planStack, planService }) => [
    stack,
    service,
    planStack,
    planService,
  ]),
  doctorOperation,
  drainOperation,
  drainPlanOperation,
  ...Object.values(historyOperations),
  inspectUploadOperation,
  storeImageOperation,
  uploadImageOperation,
  ...Object.values(keyOperations),
  ...Object.values(localVolumeOperations),
  ...Object.values(logOperations),
  ...Object.values(longOperations),
  networkDiffOperation,
  ...Object.values(networkOperations),
  ...Object.values(nodeOperations),
  ...Object.values(pathOperations),
  ...Object.values(placementOperations),
  ...Object.values(planOperations),
  ...pruneOperations,
  ...Object.values(recoveryOperations),
  ...Object.values(secretOperations),
  ...Object.values(configOperations),
  ...Object.values(serviceOperations),
  dashboardProbeOperation,
  probeOperation,
  trafficOperation,
  visitorsOperation,
  ...Object.values(stackCopyOperations),
  ...Object.values(stackOperations),
  ...Object.values(statusOperations),
  ...Object.values(swarmOperations),
  ...Object.values(systemOperations),
  ...Object.values(taskOperations),
  usageOperation,
  usageHistoryOperation,
  ...Object.values(variableOperations),
  ...Object.values(volumeOperations),
  watchOperation,
] as const

type AnyOperation =
  | (typeof operations)[number]
  | (typeof engineOperations)[keyof typeof engineOperations]
  | typeof relayedRoutes.resizeExec
  | typeof execSocket
type ByRoute = { [O in AnyOperation as O['route']]: O }

/** A client names an operation by its method and path, and the compiler checks that name. */
export type ApiRoute = keyof ByRoute
export type RouteResponse<R extends ApiRoute> = ResponseOf<ByRoute[R]>

/** The last argument of a client's call, with its own `Options`. It can be left out if the route requires nothing. */
export type CallArguments<R extends ApiRoute, Options = unknown> =
  object extends ArgumentsOf<ByRoute[R]>
    ? [request?: ArgumentsOf<ByRoute[R]> & Options]
    : [request: ArgumentsOf<ByRoute[R]> & Options]
