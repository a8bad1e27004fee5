import { execFileSync, spawnSync } from 'node:child_process'
import { createHash } from 'node:crypto'
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { arch, tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { gzipSync } from 'node:zlib'
import { DaemonProcess } from '../cluster/daemon-process.js'
import type { Dockerd } from '../engines/dockerd.js'
import { eventually } from '../eventually.js'
import { findProgram } from '../needs.js'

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

  /**
   * Writes an image into the registry's directory, so that no engine has had it.
   * @param base a tar archive for the first layer. `files` become the second one.
   * @param inIndex lists the image in an index, beside another platform's image that the registry lacks.
   * @returns `HOST/REPOSITORY:TAG@DIGEST`.
   */
  put(
    repository: string,
    tag: string,
    base: Buffer,
    files: Readonly<Record<string, Buffer>>,
    architecture = arch() === 'x64' ? 'amd64' : arch(),
    inIndex = false,
  ): string {
    const write = (path: string, content: Buffer | string) => {
      mkdirSync(dirname(join(this.#dir, path)), { recursive: true })
      writeFileSync(join(this.#dir, path), content)
    }
    const hexOf = (content: Buffer) => createHash('sha256').update(content).digest('hex')
    const store = 'data/docker/registry/v2'
    const blob = (type: string, content: Buffer, directory = '_layers') => {
      const hex = hexOf(content)
      write(`${store}/blobs/sha256/${hex.slice(0, 2)}/${hex}/data`, content)
      write(`${store}/repositories/${repository}/${directory}/sha256/${hex}/link`, `sha256:${hex}`)
      return { mediaType: `application/vnd.docker.${type}`, size: content.length, digest: `sha256:${hex}` }
    }
    for (const [name, content] of Object.entries(files)) write(`layer/${name}`, content)
    const tar = ['-C', join(this.#dir, 'layer'), '-c', ...Object.keys(files)]
    const layers = [base, execFileSync('tar', tar, { maxBuffer: Infinity })]
    const config = {
      architecture,
      os: 'linux',
      config: { Env: ['PATH=/bin'] },
      rootfs: { type: 'layers', diff_ids: layers.map((layer) => `sha256:${hexOf(layer)}`) },
    }
    const manifest = {
      schemaVersion: 2,
      mediaType: 'application/vnd.docker.distribution.manifest.v2+json',
      config: blob('container.image.v1+json', Buffer.from(JSON.stringify(config))),
      layers: layers.map((layer) => blob('image.rootfs.diff.tar.gzip', gzipSync(layer, { level: 0 }))),
    }
    const revision = (json: { readonly mediaType: string }) => ({
      ...blob('', Buffer.from(JSON.stringify(json)), '_manifests/revisions'),
      mediaType: json.mediaType,
    })
    const own = { ...revision(manifest), platform: { architecture, os: 'linux' } }
    const other = {
      ...own,
      digest: `sha256:${'1'.repeat(64)}`,
      platform: { architecture: 's390x', os: 'linux' },
    }
    const mediaType = 'application/vnd.docker.distribution.manifest.list.v2+json'
    const index = { schemaVersion: 2, mediaType, manifests: [other, own] }
    const { digest } = inIndex ? revision(index) : own
    write(`${store}/repositories/${repository}/_manifests/tags/${tag}/current/link`, digest)
    return `${this.host}/${repository}:${tag}@${digest}`
  }

  /** Deletes a repository with its tags and manifests. */
  delete(repository: string): void {
    rmSync(join(this.#dir, 'data/docker/registry/v2/repositories', repository), { recursive: true })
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

  /** The requests since the last start, such as `GET /v2/`. */
  get requests(): readonly string[] {
    return this.#process?.log().match(/(?<=")[A-Z]+ \/\S*(?= HTTP\/)/g) ?? []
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
