import type { SpawnedEngine } from '../worker/engine/index.js'
import type { StopScope } from '../model/node-absence.js'
import { isSystemStopping } from './systemd.js'

/** Returns what stops along with skepd: the whole host, the engine and its containers, or no containers at all. */
export async function stopScope(
  spawned: Pick<SpawnedEngine, 'hasLiveRestore'> | undefined,
): Promise<StopScope> {
  if (await isSystemStopping()) return 'host'
  return spawned === undefined || spawned.hasLiveRestore() ? 'daemon' : 'engine'
}
