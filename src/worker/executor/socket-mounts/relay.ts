import { fileURLToPath } from 'node:url'
import { startDetached } from '../../../env/detached.js'
import type { Env } from '../../../env/env.js'

/** relay-main.js is next to this file, both in the compiled tree and in the bundle. */
const program = fileURLToPath(new URL('./relay-main.js', import.meta.url))

/**
 * Starts the helper process that relays containers' API connections to skepd, and waits until it listens on its socket
 * in `folder`. The process exits when that socket is deleted or replaced.
 * @throws {Error} with the process's output if it cannot start.
 */
export function startRelay(env: Env, folder: string, maxClients: number): Promise<void> {
  return startDetached(env, {
    name: 'relay',
    description: 'API socket of Skep for containers',
    args: [program, String(maxClients)],
    cwd: folder,
  })
}
