import { execFile } from 'node:child_process'
import { dockerSocket } from '../../model/docker-socket.js'

/** Units of engines, with the socket that each will listen on. */
const units = [
  ['docker.service', dockerSocket],
  ['podman.service', '/run/podman/podman.sock'],
] as const

/**
 * The socket of this host's engine that systemd is about to start. At boot skepd comes first, because an engine asks for
 * the network plugins of its containers when it starts.
 * @returns undefined where none is on its way, or there is no systemd.
 */
export async function startingEngine(): Promise<string | undefined> {
  for (const [unit, socketPath] of units) if (await isStarting(unit)) return socketPath
  return undefined
}

/** `Job` is set while systemd has still to start the unit, `activating` while the unit is at it. */
async function isStarting(unit: string): Promise<boolean> {
  const state = await new Promise<string>((resolve) => {
    execFile('systemctl', ['show', '--property=ActiveState,Job', unit], (error, stdout) => {
      resolve(error === null ? stdout : '')
    })
  })
  return /^(ActiveState=activating|Job=\d+)$/m.test(state)
}
