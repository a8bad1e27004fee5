// Converts what earlier builds have stored into today's shapes. No code outside this directory knows an old shape. See
// "Versions" in ARCHITECTURE.md.
import { isDeepStrictEqual } from 'node:util'
import type { TableName, Tables } from '../objects.js'
import { upgradeDeployment, upgradeRelease, upgradeService } from './services.js'
import {
  upgradeAuditRecord,
  upgradeBackupJob,
  upgradeCluster,
  upgradeLocalImage,
  upgradeNode,
  upgradeStackAccess,
} from './swarm.js'
import { upgradeTask } from './tasks.js'
import { upgradeLocalVolume, upgradeVolumeMove } from './volumes.js'

/**
 * Each function accepts every shape that its table ever had. If an object has a field under both names, the new one
 * wins, because Skep 0.1.0 wrote new fields into old objects.
 */
const upgrades: { readonly [K in TableName]?: (object: Tables[K]) => Tables[K] } = {
  audit: upgradeAuditRecord,
  backups: upgradeBackupJob,
  clusters: upgradeCluster,
  deployments: upgradeDeployment,
  localImages: upgradeLocalImage,
  localVolumes: upgradeLocalVolume,
  nodes: upgradeNode,
  removedServices: upgradeRelease,
  revisions: upgradeRelease,
  services: upgradeService,
  stacks: upgradeStackAccess,
  tasks: upgradeTask,
  volumeMoves: upgradeVolumeMove,
}

/** Returns an object in today's shape, and `object` itself if it has that. The result depends on nothing else. */
export function upgradeObject<K extends TableName>(table: K, object: Tables[K]): Tables[K] {
  const upgraded = upgrades[table]?.(object) ?? object
  return upgraded === object || isDeepStrictEqual(upgraded, object) ? object : upgraded
}
