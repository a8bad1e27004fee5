import type { DaemonProcess } from '../../lib/cluster/daemon-process.js'
import { eventually } from '../../lib/eventually.js'

/** A slower attempt counts as lost. Resolvers retry a query after this time, and the tests suspend skepd for longer. */
const limitSeconds = 5

/** Prints the shell's PID, then a line `START END EXIT-CODE OUTPUT` for each attempt. */
const loop = (command: string) => `
echo $$
while :; do
  read start _ </proc/uptime
  output=$({ ${command}; } 2>&1)
  code=$?
  read end _ </proc/uptime
  echo $start $end $code $output
  sleep 1
done`

/** A client that repeats one command, and remembers each attempt that failed or was too slow. */
export class Probe {
  readonly #name: string
  readonly #spawn: (script: string) => DaemonProcess
  readonly #process: DaemonProcess
  #reported = 0

  /** @param spawn starts a shell where the command must run. */
  constructor(name: string, command: string, spawn: (script: string) => DaemonProcess) {
    this.#name = name
    this.#spawn = spawn
    this.#process = spawn(loop(command))
  }

  /**
   * Waits for a few more attempts, then reports all attempts since the last report.
   * @throws if the client has ended, for example with its container.
   */
  async report(): Promise<{ readonly attempts: number; readonly losses: readonly string[] }> {
    const enough = this.#lines().length + 3
    await eventually(this.#name, () => this.#lines().length >= enough || !this.#process.running)
    this.#process.assertRunning()
    const lines = this.#lines().slice(this.#reported)
    this.#reported += lines.length
    const losses = lines.flatMap((line) => {
      const [start, end, code, ...output] = line.split(' ')
      const seconds = Number(end) - Number(start)
      if (code === '0' && seconds < limitSeconds) return []
      return `${this.#name}: exit code ${code} after ${seconds.toFixed(1)} s: ${output.join(' ')}`
    })
    return { attempts: lines.length, losses }
  }

  async stop(): Promise<void> {
    // Kill the shell by its PID, because a signal to `docker exec` would not reach it.
    if (this.#process.running) await this.#spawn(`kill ${Number.parseInt(this.#process.log())}`).exit()
    await this.#process.exit()
  }

  #lines(): string[] {
    return this.#process.log().split('\n').slice(1, -1)
  }
}
