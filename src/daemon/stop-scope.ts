import type { SpawnedEngine } from '../worker/engine/index.js'
import type { StopScope } from '../model/node-absence.js'
import { isSystemStopping } from './systemd.js'

/** Returns how much is shutting down: the whole host, skepd and its container engine, or only skepd. */
export async function stopScope(
  spawned: Pick<SpawnedEngine, 'hasLiveRestore'> | undefined,
): Promise<StopScope> {
  if (await isSystemStopping()) return 'host'
  return spawned === undefined || spawned.hasLiveRestore() ? 'daemon' : 'engine'
}
