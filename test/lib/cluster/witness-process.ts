import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { DaemonProcess } from './daemon-process.js'
import { eventually } from '../eventually.js'
import { skepPath } from './programs.js'

interface WitnessEvent {
  readonly event: string
  readonly nodeId: string
  readonly memoryBytes: number
}

/** A real `skep witness` process with its own data root. */
export class WitnessProcess {
  readonly dataRoot: string
  readonly #args: readonly string[]
  #process: DaemonProcess

  private constructor(args: readonly string[], parent: string) {
    this.dataRoot = mkdtempSync(join(parent, 'skep-witness-'))
    this.#args = args
    this.#process = this.#spawn(args)
  }

  /** Starts a witness that joins the swarm, and waits until it has a session with a manager. @param parent of its data root. */
  static async join(
    address: string,
    { token, manager }: { readonly token: string; readonly manager: string },
    parent = tmpdir(),
  ): Promise<WitnessProcess> {
    const args = ['--listen-addr', address, '--advertise-addr', address, '--hostname', 'nas']
    const witness = new WitnessProcess([...args, '--join-token', token, '--manager', manager], parent)
    try {
      await witness.hasSession()
      return witness
    } catch (error) {
      await witness.dispose()
      throw error
    }
  }

  get pid(): number {
    return this.#process.pid
  }

  get nodeId(): string {
    return this.#events()[0]?.nodeId ?? ''
  }

  /** The resident memory that the witness last reported. */
  get memoryBytes(): number {
    return this.#events().at(-1)?.memoryBytes ?? 0
  }

  log(): string {
    return this.#process.log()
  }

  hasSession(): Promise<true> {
    return eventually('the witness to have a session', () => {
      this.#process.assertRunning()
      return this.#events().some(({ event }) => event === 'session') || undefined
    })
  }

  /** Kills the witness to simulate a crash. The data root stays. */
  async kill(): Promise<void> {
    this.#process.signal('SIGKILL')
    await this.#process.exit()
  }

  /** Stops the witness gracefully, and resolves with its exit code. */
  terminate(): Promise<number | null> {
    this.#process.signal('SIGTERM')
    return this.#process.exit()
  }

  /** Resolves with the exit code when the witness exits by itself. */
  exit(): Promise<number | null> {
    return this.#process.exit()
  }

  /** Restarts the witness without a join token, as a service manager would. */
  startAgain(): void {
    this.#process = this.#spawn(this.#args.slice(0, this.#args.indexOf('--join-token')))
  }

  async dispose(): Promise<void> {
    this.#process.signal('SIGKILL')
    await this.#process.exit()
    rmSync(this.dataRoot, { recursive: true, force: true })
  }

  #spawn(args: readonly string[]): DaemonProcess {
    const line = [skepPath, 'witness', '--data-root', this.dataRoot, '--format', 'json', ...args]
    return new DaemonProcess('skep witness', process.execPath, line)
  }

  #events(): WitnessEvent[] {
    const lines = this.#process.log().split('\n').slice(0, -1)
    return lines.filter((line) => line.startsWith('{"event"')).map((line) => JSON.parse(line) as WitnessEvent)
  }
}
