import { DaemonProcess } from '../cluster/daemon-process.js'
import type { Machine } from '../hosts/machine.js'
import { eventually } from '../eventually.js'
import { skepPath } from '../cluster/programs.js'

/** Starts `skep ui` for the daemon at `host`, and waits until it has printed its address. */
export async function startUi(
  host: string,
  flags: readonly string[] = ['--no-browser'],
  env = {},
  machine?: Machine,
) {
  const line = [skepPath, 'ui', '--format', 'json', ...flags]
  const [program, args] = machine?.wrap(process.execPath, ...line) ?? [process.execPath, line]
  const ui = new DaemonProcess('skep ui', program, args, {
    ...process.env,
    DOCKER_HOST: host,
    ...env,
  })
  const printed = () => /\{"url":"(.*)"\}/.exec(ui.log())?.[1]
  await eventually('skep ui to say where it is', () => printed() !== undefined || !ui.running)
  ui.assertRunning()
  const url = printed() ?? ''
  const { origin, port, hash } = new URL(url)
  return { ui, url, origin, code: hash.slice(1), endpoint: { host: '127.0.0.1', port: Number(port) } }
}
