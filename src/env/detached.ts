import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync } from 'node:fs'
import { lstat, open } from 'node:fs/promises'
import { connect } from 'node:net'
import { basename, dirname } from 'node:path'
import type { Env } from './env.js'
import { newId } from './id.js'

export interface DetachedProcess {
  /** The process's name, used in its systemd scope and in errors. */
  readonly name: string
  readonly description: string
  /** The arguments for Node.js: the script's path, followed by its own arguments. */
  readonly args: readonly string[]
  readonly cwd: string
}

/**
 * Starts a process that outlives this one, and waits for its first output on stdout. The process must write nothing
 * later, because this function closes its pipes.
 * @throws {Error} with the process's stderr if it exits before that.
 */
export async function startDetached(env: Env, options: DetachedProcess): Promise<void> {
  const [command = '', ...args] = [
    ...buildSystemdScopePrefix(env, options),
    process.execPath,
    '--max-semi-space-size=1',
    ...options.args,
  ]
  const child = spawn(command, args, { cwd: options.cwd, detached: true, stdio: ['ignore', 'pipe', 'pipe'] })
  let output = ''
  child.stderr.on('data', (chunk: Buffer) => (output += chunk.toString()))
  await new Promise((resolve, reject) => {
    child.stdout.once('data', resolve)
    child.once('error', reject)
    child.once('close', () => reject(new Error(`the ${options.name} exited: ${output.trim()}`)))
  })
  child.stdout.destroy()
  child.stderr.destroy()
  child.unref()
}

/** Whether this process is a systemd service that runs as root. */
export const isSystemService = (): boolean =>
  process.ppid === 1 && process.getuid?.() === 0 && existsSync('/run/systemd/system')

/** Returns a command prefix that runs a process outside skepd's systemd service, so it survives `systemctl kill`. */
export function buildSystemdScopePrefix(
  env: Env,
  { name, description }: Pick<DetachedProcess, 'name' | 'description'>,
): readonly string[] {
  if (!isSystemService()) return []
  const unit = [`--unit=skep-${name}-${newId(env)}`, `--description=${description}`]
  return ['systemd-run', '--scope', '--quiet', '--collect', ...unit]
}

/** Returns a short alias for a file in an open directory, because Unix socket paths are limited to 107 bytes. */
export const shortSocketPath = (directoryFd: number, name: string): string =>
  `/proc/self/fd/${directoryFd}/${name}`

/** Whether a process listens on the socket at `path`, even if it is busy or suspended. */
export async function isListening(path: string): Promise<boolean> {
  if (!existsSync(path) || !(await lstat(path)).isSocket()) return false
  const directory = await open(dirname(path))
  const probe = connect(shortSocketPath(directory.fd, basename(path)))
  try {
    await once(probe, 'connect')
    return true
  } catch (error) {
    return (error as NodeJS.ErrnoException).code !== 'ECONNREFUSED'
  } finally {
    probe.destroy()
    await directory.close()
  }
}
