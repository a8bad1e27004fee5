import { spawnSync } from 'node:child_process'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { DaemonProcess } from './daemon-process.js'
import type { Dockerd } from './dockerd.js'
import { eventually } from './eventually.js'
import { findProgram } from './needs.js'

/**
 * A registry in a dockerd's network, by default on a loopback port, where dockerd accepts it without TLS. It can require
 * a password (bcrypt, as `htpasswd` writes it). Needs `registry`.
 */
export class Registry {
  /** The prefix of image names in this registry. */
  readonly host: string
  readonly #dockerd: Pick<Dockerd, 'inNetwork'>
  readonly #dir = mkdtempSync(join(tmpdir(), 'skep-registry-'))
  #process: DaemonProcess | undefined

  private constructor(dockerd: Pick<Dockerd, 'inNetwork'>, host: string) {
    this.host = host
    this.#dockerd = dockerd
  }

  /** @param users passwords by name. Without them, everyone may push and pull. */
  static async start(
    dockerd: Pick<Dockerd, 'inNetwork'>,
    users?: Readonly<Record<string, string>>,
    host = '127.0.0.1:5000',
  ): Promise<Registry> {
    const registry = new Registry(dockerd, host)
    if (users !== undefined) registry.setUsers(users)
    const settings = {
      version: '0.1',
      storage: { filesystem: { rootdirectory: join(registry.#dir, 'data') } },
      http: { addr: registry.host },
      ...(users !== undefined && {
        auth: { htpasswd: { realm: 'private images', path: registry.#usersPath } },
      }),
    }
    // The registry reads YAML, and JSON is valid YAML.
    writeFileSync(registry.#settingsPath, JSON.stringify(settings))
    await registry.startAgain()
    return registry
  }

  get #usersPath(): string {
    return join(this.#dir, 'users')
  }

  get #settingsPath(): string {
    return join(this.#dir, 'config.yml')
  }

  /** Replaces the users who may push and pull. */
  setUsers(users: Readonly<Record<string, string>>): void {
    const lines = Object.entries(users).map(([name, password]) => {
      const done = spawnSync('htpasswd', ['-inB', '-C', '4', name], { input: password, encoding: 'utf8' })
      if (done.status !== 0) throw new Error(`htpasswd: ${done.stderr}`)
      return done.stdout.trim()
    })
    writeFileSync(this.#usersPath, `${lines.join('\n')}\n`)
  }

  /** Starts the registry again after `kill`, with the same images. */
  async startAgain(): Promise<void> {
    const [command, args] = this.#dockerd.inNetwork(
      findProgram('docker-registry') ?? 'docker-registry',
      'serve',
      this.#settingsPath,
    )
    const process = new DaemonProcess('docker-registry', 'setpriv', ['--pdeathsig', 'KILL', command, ...args])
    this.#process = process
    await eventually('the registry to listen', () => {
      process.assertRunning()
      return process.log().includes('listening on')
    })
  }

  /** Kills the registry, so that connections to it are refused. */
  async kill(): Promise<void> {
    this.#process?.signal('SIGKILL')
    await this.#process?.exit()
  }

  async stop(): Promise<void> {
    await this.kill()
    rmSync(this.#dir, { recursive: true, force: true })
  }
}
