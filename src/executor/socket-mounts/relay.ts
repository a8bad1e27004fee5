import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync } from 'node:fs'
import { lstat, open } from 'node:fs/promises'
import { connect } from 'node:net'
import { basename, dirname } from 'node:path'
import { fileURLToPath } from 'node:url'
import type { Env } from '../../env/env.js'
import { newId } from '../../env/id.js'

/** Beside this file, and beside the bundled program. */
const program = fileURLToPath(new URL('./relay-main.js', import.meta.url))

/** A short path of a file in an open folder. A socket's address holds 107 bytes, and a data root may need more. */
export const pathThrough = (folderFd: number, name: string): string => `/proc/self/fd/${folderFd}/${name}`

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
export async function startRelay(env: Env, folder: string): Promise<void> {
  const [command = '', ...args] = [...ownScope(env), process.execPath, '--max-semi-space-size=1', program]
  const child = spawn(command, args, { cwd: folder, detached: true, stdio: ['ignore', 'pipe', 'pipe'] })
  let output = ''
  child.stderr.on('data', (chunk: Buffer) => (output += chunk.toString()))
  await new Promise((resolve, reject) => {
    child.stdout.once('data', resolve)
    child.once('error', reject)
    child.once('close', () => reject(new Error(`the relay exited: ${output.trim()}`)))
  })
  child.stdout.destroy()
  child.stderr.destroy()
  child.unref()
}

/** Takes the relay out of skepd's systemd service, so that it survives any `KillMode`, and `systemctl kill`. */
function ownScope(env: Env): readonly string[] {
  const isService = process.ppid === 1 && process.getuid?.() === 0 && existsSync('/run/systemd/system')
  if (!isService) return []
  const unit = [`--unit=skep-relay-${newId(env)}`, '--description=API socket of Skep for containers']
  return ['systemd-run', '--scope', '--quiet', '--collect', ...unit]
}
