import type { SpawnedEngine } from '../worker/engine/index.js'
import type { StopScope } from '../model/node-absence.js'
import { isSystemStopping } from './systemd.js'

/** Determines what stops together with this daemon: the whole host, the engine, or nothing else. */
export async function stopScope(
  spawned: Pick<SpawnedEngine, 'hasLiveRestore'> | undefined,
): Promise<StopScope> {
  if (await isSystemStopping()) return 'host'
  return spawned === undefined || spawned.hasLiveRestore() ? 'daemon' : 'engine'
}
