import { once } from 'node:events'
import { existsSync } from 'node:fs'
import { lstat, open } from 'node:fs/promises'
import { connect } from 'node:net'
import { basename, dirname } from 'node:path'
import { fileURLToPath } from 'node:url'
import { pathThrough, startDetached } from '../../env/detached.js'
import type { Env } from '../../env/env.js'

/** Beside this file, and beside the bundled program. */
const program = fileURLToPath(new URL('./relay-main.js', import.meta.url))

/** Whether a relay listens on the socket at `path`. A busy or suspended one counts. */
export async function isListening(path: string): Promise<boolean> {
  if (!existsSync(path) || !(await lstat(path)).isSocket()) return false
  const folder = await open(dirname(path))
  const probe = connect(pathThrough(folder.fd, basename(path)))
  try {
    await once(probe, 'connect')
    return true
  } catch (error) {
    return (error as NodeJS.ErrnoException).code !== 'ECONNREFUSED'
  } finally {
    probe.destroy()
    await folder.close()
  }
}

/**
 * Starts a relay in `folder`, and waits until it listens. It ends when its socket is deleted or replaced.
 * @throws {Error} with the relay's output if it cannot start.
 */
export function startRelay(env: Env, folder: string): Promise<void> {
  return startDetached(env, {
    name: 'relay',
    description: 'API socket of Skep for containers',
    args: [program],
    cwd: folder,
  })
}
