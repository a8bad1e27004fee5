import { open, writeFile } from 'node:fs/promises'
import { connect } from 'node:net'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { fileURLToPath } from 'node:url'
import { shortSocketPath, startDetached } from '../../../env/detached.js'
import type { Env } from '../../../env/env.js'
import { ignoring } from '../../../env/expected-errors.js'
import { relaySocket, taskSocket } from './sources.js'

/** relay-main.js is next to this file, both in the compiled tree and in the bundle. */
const program = fileURLToPath(new URL('./relay-main.js', import.meta.url))
const timeoutMs = 10_000

/**
 * Starts the helper process that relays containers' API connections to skepd, and waits until it listens on its socket
 * in `directory`. The process exits when that socket is deleted or replaced.
 * @param maxClientsPerTask given only for a relay of the discovery API, which has a socket for each task.
 * @throws {Error} with the process's output if it cannot start.
 */
export function startRelay(env: Env, directory: string, maxClientsPerTask?: number): Promise<void> {
  return startDetached(env, {
    name: 'relay',
    description: 'API socket of Skep for containers',
    args: maxClientsPerTask === undefined ? [program] : [program, String(maxClientsPerTask)],
    cwd: directory,
  })
}

/**
 * Makes the discovery relay in `directory` listen on a socket for one task.
 * @throws {Error} if the relay cannot listen, or does not respond.
 */
export async function openTaskSocket(directory: string, taskId: string): Promise<void> {
  const name = taskSocket(taskId)
  await writeFile(join(directory, name), '', { flag: 'wx' }).catch(ignoring('EEXIST'))
  const handle = await open(directory)
  try {
    const relay = connect(shortSocketPath(handle.fd, relaySocket))
    relay.setTimeout(timeoutMs, () => relay.destroy(new Error('the relay does not respond')))
    const response = await text(relay)
    if (response !== 'ok') throw new Error(response || 'the relay has exited')
  } finally {
    await handle.close()
  }
}
