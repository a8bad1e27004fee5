// Asks systemd which container engine is installed, or is about to start.
import { execFile } from 'node:child_process'
import { promisify } from 'node:util'
import { dockerSocket } from '../../model/services/docker-socket.js'

/** The systemd units of engines, with the socket that each listens on. */
const units = [
  ['docker.service', dockerSocket],
  ['podman.service', '/run/podman/podman.sock'],
] as const

/**
 * Returns the socket of an engine that systemd is about to start. At boot, skepd starts first, because skepd is a
 * network plugin that the engine needs in order to start its containers.
 * @returns undefined if no engine is starting, or there is no systemd.
 */
export function startingEngine(): Promise<string | undefined> {
  // `Job` is set while the unit is queued.
  return firstEngine(/^(ActiveState=activating|Job=\d+)$/m)
}

/** Returns the socket of an engine that has a systemd unit, running or not. Without one, it returns Docker's. */
export async function installedEngine(): Promise<string> {
  return (await firstEngine(/^LoadState=loaded$/m)) ?? dockerSocket
}

async function firstEngine(state: RegExp): Promise<string | undefined> {
  for (const [unit, socketPath] of units) {
    const args = ['show', '--property=LoadState,ActiveState,Job', unit]
    const shown = await promisify(execFile)('systemctl', args).catch(() => undefined)
    if (state.test(shown?.stdout ?? '')) return socketPath
  }
  return undefined
}
