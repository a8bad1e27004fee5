import { accessOperations } from '../../routes/schema/access.js'
import { backupOperations } from '../../routes/schema/backups.js'
import { cronOperations } from '../../routes/schema/cron.js'
import { doctorOperation } from '../../routes/schema/doctor.js'
import { drainPlanOperation } from '../../routes/schema/drain.js'
import { historyOperations } from '../../routes/schema/history.js'
import { uploadImageOperation } from '../../routes/schema/images.js'
import { keyOperations } from '../../routes/schema/keys.js'
import { localVolumeOperations } from '../../routes/schema/local-volumes.js'
import { networkDiffOperation } from '../../routes/schema/network-diff.js'
import { networkOperations } from '../../routes/schema/networks.js'
import { nodeOperations } from '../../routes/schema/nodes.js'
import { pathOperations } from '../../routes/schema/path.js'
import { placementOperations } from '../../routes/schema/placement.js'
import { pruneOperation } from '../../routes/schema/prune.js'
import { recoveryOperations } from '../../routes/schema/recovery.js'
import { serviceOperations } from '../../routes/schema/services.js'
import { inspectDeployment } from '../../routes/schema/deployments.js'
import { stackOperations } from '../../routes/schema/stacks.js'
import { statusOperations } from '../../routes/schema/status.js'
import { swarmOperations } from '../../routes/schema/swarm.js'
import { taskOperations } from '../../routes/schema/tasks.js'
import { usageOperation } from '../../routes/schema/usage.js'

/** The routes that `skep` calls, each with the operation that skepd serves there. A test compares the two. */
export const routes = {
  'GET /swarm': swarmOperations.inspect,
  'POST /swarm/update': swarmOperations.update,
  'GET /swarm/unlockkey': swarmOperations.unlockKey,
  'POST /swarm/unlock': swarmOperations.unlock,
  'GET /nodes': nodeOperations.list,
  'GET /nodes/{id}': nodeOperations.inspect,
  'POST /nodes/{id}/update': nodeOperations.update,
  'DELETE /nodes/{id}': nodeOperations.remove,
  'GET /services': serviceOperations.list,
  'GET /services/{id}': serviceOperations.inspect,
  'POST /services/create': serviceOperations.create,
  'POST /services/{id}/update': serviceOperations.update,
  'DELETE /services/{id}': serviceOperations.remove,
  'GET /tasks': taskOperations.list,
  'GET /tasks/{id}': taskOperations.inspect,
  'GET /networks': networkOperations.list,
  'DELETE /networks/{id}': networkOperations.remove,

  'GET /skep/v1/status': statusOperations.status,
  'POST /skep/v1/problems/{id}/acknowledge': statusOperations.acknowledge,
  'POST /skep/v1/notify/test': statusOperations.testNotification,
  'GET /skep/v1/doctor': doctorOperation,
  'GET /skep/v1/network/diff': networkDiffOperation,
  'GET /skep/v1/usage': usageOperation,
  'POST /skep/v1/prune': pruneOperation,

  'GET /skep/v1/service-data': stackOperations.data,
  'GET /skep/v1/deployments/{id}': inspectDeployment,
  'GET /skep/v1/stacks/{id}/history': stackOperations.history,
  'POST /skep/v1/stacks/{id}/plan': stackOperations.plan,
  'POST /skep/v1/stacks/{id}': stackOperations.deploy,
  'POST /skep/v1/stacks/{id}/images': uploadImageOperation,
  'GET /skep/v1/path': pathOperations.compare,
  'GET /skep/v1/paths': pathOperations.find,
  'GET /skep/v1/services/{id}/history': historyOperations.history,
  'POST /skep/v1/services/{id}/rollback': historyOperations.rollback,
  'POST /skep/v1/services/{id}/run': cronOperations.run,

  'GET /skep/v1/tasks/{id}/explain': placementOperations.explain,
  'POST /skep/v1/rebalance': placementOperations.rebalance,
  'GET /skep/v1/nodes/{id}/drain-plan': drainPlanOperation,

  'GET /skep/v1/volumes': localVolumeOperations.list,
  'POST /skep/v1/volumes/use': localVolumeOperations.use,
  'POST /skep/v1/volumes/forget': localVolumeOperations.forget,
  'POST /skep/v1/volume-moves': localVolumeOperations.move,
  'GET /skep/v1/volume-moves/{id}': localVolumeOperations.inspect,
  'POST /skep/v1/volume-moves/{id}/cancel': localVolumeOperations.cancel,

  'GET /skep/v1/backups': backupOperations.list,
  'POST /skep/v1/backups/target': backupOperations.setTarget,
  'DELETE /skep/v1/backups/target': backupOperations.removeTarget,
  'POST /skep/v1/backups/image': backupOperations.setImage,
  'POST /skep/v1/backups/take-over': backupOperations.takeOver,
  'POST /skep/v1/backups/run': backupOperations.run,
  'GET /skep/v1/backups/snapshots': backupOperations.snapshots,
  'POST /skep/v1/backups/restore-plan': backupOperations.planRestore,
  'POST /skep/v1/backups/restore-volumes': backupOperations.restoreVolumes,
  'POST /skep/v1/backups/restore-swarm': backupOperations.restoreSwarm,
  'POST /skep/v1/restore': recoveryOperations.restore,
  'POST /skep/v1/recover': recoveryOperations.recover,

  'GET /skep/v1/whoami': accessOperations.whoami,
  'GET /skep/v1/users': accessOperations.users,
  'POST /skep/v1/users': accessOperations.add,
  'DELETE /skep/v1/users/{id}': accessOperations.remove,
  'GET /skep/v1/grants': accessOperations.grants,
  'POST /skep/v1/stacks/{id}/grants': accessOperations.grant,
  'GET /skep/v1/audit': accessOperations.audit,
  'GET /skep/v1/keys': keyOperations.list,
  'POST /skep/v1/keys/rotate': keyOperations.rotate,
} as const
