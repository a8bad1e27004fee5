import { execFile } from 'node:child_process'
import type { Env } from '../env/env.js'
import type { StopScope } from '../model/nodes/node-absence.js'
import { isSystemStopping } from '../systemd/host.js'
import type { SpawnedEngine } from '../worker/engine/index.js'

/**
 * Notifies systemd that the daemon is ready or stopping, as units of `Type=notify` (such as dockerd's) require. Runs
 * `systemd-notify`, because Node.js cannot write to a unix datagram socket.
 */
export function notifySystemd(env: Env, what: '--ready' | '--stopping'): Promise<void> {
  if (process.env['NOTIFY_SOCKET'] === undefined) return Promise.resolve()
  const args = what === '--ready' ? ['--ready'] : ['STOPPING=1']
  return new Promise((resolve) => {
    execFile('systemd-notify', [`--pid=${process.pid}`, ...args], (error) => {
      if (error !== null) env.log.warn({ err: error }, 'could not notify systemd')
      resolve()
    })
  })
}

/** Returns what stops along with skepd: the whole host, the engine and its containers, or no containers at all. */
export async function findStopScope(
  spawned: Pick<SpawnedEngine, 'hasLiveRestore'> | undefined,
): Promise<StopScope> {
  if (await isSystemStopping()) return 'host'
  return spawned === undefined || spawned.hasLiveRestore() ? 'daemon' : 'engine'
}
