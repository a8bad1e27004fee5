import { spawnSync } from 'node:child_process'
import { mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { importBusybox } from '../images/busybox.js'
import { removeCgroups } from '../hosts/cgroups.js'
import { checkedPid, DaemonProcess } from './daemon-process.js'
import { cgroupParent, isolated } from '../engines/dockerd.js'
import { documented } from '../api/documented-responses.js'
import { eventually } from '../eventually.js'
import { request, type Reply, type RequestOptions } from '../clients/http-client.js'
import { skepdPath } from './programs.js'

/** Runs skepd under the name `dockerd` for one test file, in namespaces that survive its restarts. Needs `engine`. */
export class SkepAsDockerd {
  readonly dir: string
  readonly dataRoot: string
  readonly pidfile: string
  readonly socketPath: string
  /** For DOCKER_HOST. */
  readonly host: string
  readonly #namespaces: DaemonProcess
  #process: DaemonProcess | undefined

  private constructor() {
    this.dir = mkdtempSync(join(tmpdir(), 'skep-as-dockerd-'))
    this.dataRoot = join(this.dir, 'data')
    this.pidfile = join(this.dir, 'docker.pid')
    this.socketPath = join(this.dir, 'docker.sock')
    this.host = `unix://${this.socketPath}`
    mkdirSync(join(this.dir, 'bin'))
    symlinkSync(skepdPath, join(this.dir, 'bin/dockerd'))
    this.#namespaces = isolated('namespaces', [
      'sh',
      '-c',
      'mount -t tmpfs tmpfs /run && exec sleep infinity',
    ])
  }

  /** Creates the namespaces, without starting a daemon. */
  static async create(): Promise<SkepAsDockerd> {
    const made = new SkepAsDockerd()
    await eventually('the namespaces', () => {
      made.#namespaces.assertRunning()
      const mounts = readFileSync(`/proc/${made.#namespaces.childPid}/mounts`, 'utf8')
      return / \/run tmpfs /.test(mounts)
    })
    return made
  }

  /** Launches the daemon with dockerd's usual flags, without waiting for it. */
  launch(...args: string[]): DaemonProcess {
    const flags = {
      host: this.host,
      'data-root': this.dataRoot,
      'exec-root': join(this.dir, 'exec'),
      pidfile: this.pidfile,
      'cgroup-parent': cgroupParent(this.dir),
    }
    return new DaemonProcess('dockerd', 'nsenter', [
      `--target=${this.#namespaces.childPid}`,
      '--net',
      '--mount',
      '--pid',
      process.execPath,
      join(this.dir, 'bin/dockerd'),
      ...Object.entries(flags).flatMap(([name, value]) => [`--${name}`, value]),
      ...args,
    ])
  }

  /** Starts the daemon, and waits until it responds. */
  async start(...args: string[]): Promise<void> {
    const started = this.launch(...args)
    this.#process = started
    await eventually('the daemon to respond', async () => {
      if (!started.running) return 'exited'
      return (await this.request('GET', '/_ping')).status === 200 && 'up'
    })
    started.assertRunning()
  }

  /** Signals only the daemon, not its engine. Resolves with its exit code, or null if it was killed. */
  async end(signal: NodeJS.Signals): Promise<number | null> {
    const running = this.#process
    if (running === undefined) return null
    this.#process = undefined
    running.signal(signal)
    return running.exit()
  }

  reload(): void {
    this.#process?.signal('SIGHUP')
  }

  async request(method: string, path: string, options?: RequestOptions): Promise<Reply> {
    return documented(method, path, await request({ socketPath: this.socketPath }, method, path, options))
  }

  async importBusybox(): Promise<void> {
    await importBusybox(this.socketPath, [])
  }

  /** Returns the current daemon's output. */
  log(): string {
    return this.#process?.log() ?? ''
  }

  /** Returns the engine's PID inside the namespaces. */
  enginePid(): number {
    const path = join(this.dataRoot, 'skep/spawn/engine.json')
    return (JSON.parse(readFileSync(path, 'utf8')) as { pid: number }).pid
  }

  /** Kills a process by its PID inside the namespaces. */
  kill(pid: number): void {
    const done = spawnSync('nsenter', [
      `--target=${this.#namespaces.childPid}`,
      '--pid',
      '--mount',
      'kill',
      '-9',
      String(checkedPid(pid)),
    ])
    if (done.status !== 0) throw new Error(`kill ${pid}: ${done.stderr.toString('utf8')}`)
  }

  /** Kills the daemon and everything that it started, and removes its files. */
  async stop(): Promise<void> {
    this.#process?.signal('SIGKILL')
    this.#namespaces.signal('SIGKILL')
    await this.#namespaces.exit()
    await removeCgroups(cgroupParent(this.dir))
    rmSync(this.dir, { recursive: true, force: true, maxRetries: 20, retryDelay: 100 })
  }
}
