import assert from 'node:assert/strict'
import { DaemonProcess } from '../cluster/daemon-process.js'
import { eventually } from '../eventually.js'

/** Runs `commands` in a terminal, against the daemon at `host`. The last one must open a working shell. */
export async function assertOpensShell(commands: string, host: string): Promise<void> {
  const args = ['-qec', `set -e\n${commands}`, '/dev/null']
  const env = { ...process.env, DOCKER_HOST: host, SHELL: '/bin/sh' }
  const terminal = new DaemonProcess('script', 'script', args, env, 'pipe')
  const shows = async (text: string) => {
    await eventually(`${text} in the terminal`, () => !terminal.running || terminal.log().includes(text))
    terminal.assertRunning()
  }
  try {
    await shows('/ # ')
    terminal.child.stdin?.write('tty\n')
    await shows('/dev/pts/')
    terminal.child.stdin?.write('exit\n')
    assert.equal(await terminal.exit(), 0, terminal.log())
  } finally {
    terminal.signal('SIGKILL')
  }
}
