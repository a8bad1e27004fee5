import { execFile } from 'node:child_process'
import { readFile } from 'node:fs/promises'

/** Timeout for commands such as `systemctl start`. The skepd and dockerd units have no start timeout of their own. */
const timeoutMs = 300_000

/**
 * Runs a command and returns its output.
 * @throws {Error} with its error output, joined into one line.
 */
export function execute(command: string, args: readonly string[]): Promise<string> {
  return new Promise((resolve, reject) => {
    execFile(command, args, { timeout: timeoutMs }, (error, stdout, stderr) => {
      if (error === null) resolve(stdout.trim())
      else reject(new Error((stderr || error.message).trim().replaceAll('\n', ' '), { cause: error }))
    })
  })
}

export const systemctl = (line: string): Promise<string> => execute('systemctl', line.split(' '))

export const readProperty = (unit: string, name: string): Promise<string> =>
  systemctl(`show --value --property=${name} ${unit}`)

export const isActive = async (unit: string): Promise<boolean> =>
  (await readProperty(unit, 'ActiveState')) === 'active'

/** Returns the command line of a systemd service's main process, or an empty list if the service is not active. */
export async function readCommandLine(unit: string): Promise<readonly string[]> {
  if (!(await isActive(unit))) return []
  const text = await readFile(`/proc/${await readProperty(unit, 'MainPID')}/cmdline`, 'utf8')
  return text.split('\0').slice(0, -1)
}
