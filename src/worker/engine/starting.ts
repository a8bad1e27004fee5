import { execFile } from 'node:child_process'
import { dockerSocket } from '../../model/docker-socket.js'

/** The systemd units of engines, with the socket that each listens on. */
const units = [
  ['docker.service', dockerSocket],
  ['podman.service', '/run/podman/podman.sock'],
] as const

/**
 * Returns the socket of an engine that systemd is about to start. At boot, skepd starts first, because an engine needs
 * its containers' network plugins when it starts.
 * @returns undefined if no engine is starting, or there is no systemd.
 */
export async function startingEngine(): Promise<string | undefined> {
  for (const [unit, socketPath] of units) if (await isStarting(unit)) return socketPath
  return undefined
}

/** Whether systemd has queued the unit (`Job` is set) or is starting it (`activating`). */
async function isStarting(unit: string): Promise<boolean> {
  const state = await new Promise<string>((resolve) => {
    execFile('systemctl', ['show', '--property=ActiveState,Job', unit], (error, stdout) => {
      resolve(error === null ? stdout : '')
    })
  })
  return /^(ActiveState=activating|Job=\d+)$/m.test(state)
}
