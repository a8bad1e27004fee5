import { execFile } from 'node:child_process'
import type { Env } from '../env/env.js'

/**
 * Tells systemd how far the daemon is, as units of `Type=notify` want it: dockerd's own unit is one. The
 * socket is a datagram one, which Node.js cannot write to; systemd's own program can, in our name.
 */
export function tellSystemd(env: Env, what: '--ready' | '--stopping'): Promise<void> {
  if (process.env['NOTIFY_SOCKET'] === undefined) return Promise.resolve()
  const args = what === '--ready' ? ['--ready'] : ['STOPPING=1']
  return new Promise((resolve) => {
    execFile('systemd-notify', [`--pid=${process.pid}`, ...args], (error) => {
      if (error !== null) env.log.warn({ err: error.message }, 'could not notify systemd')
      resolve()
    })
  })
}

/** Whether systemd is shutting the host down or rebooting it. False on hosts without systemd. */
export function isSystemStopping(): Promise<boolean> {
  return new Promise((resolve) => {
    // The exit code is 0 only for the state `running`.
    execFile('systemctl', ['is-system-running'], { timeout: 3000 }, (_error, state) =>
      resolve(state.trim() === 'stopping'),
    )
  })
}
