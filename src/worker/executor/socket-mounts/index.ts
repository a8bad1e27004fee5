import { closeSync, mkdirSync, openSync, readdirSync, type Stats } from 'node:fs'
import { chmod, chown, mkdir, realpath, rmdir, stat } from 'node:fs/promises'
import { basename, dirname, join } from 'node:path'
import { mountsShape } from '../../engine/responses.js'
import { dockerSocket } from '../../../model/docker-socket.js'
import type { DockerEngine } from '../../engine/index.js'
import type { ContainerCreateBody } from '../../engine/types.js'
import { isListening, pathThrough } from '../../../env/detached.js'
import type { Env } from '../../../env/env.js'
import { SerialQueue } from '../../../env/serial-queue.js'
import { errorText, isTransient, SwarmError } from '../../../model/errors.js'
import { renewDeadMounts } from './dead-mounts.js'
import { startRelay } from './relay.js'
import {
  bindSources,
  mapBindSources,
  mountsFolder,
  relaySocket,
  relaySource,
  upstreamSocket,
  userSource,
} from './sources.js'

const checkIntervalMs = 2000

/**
 * Gives Skep's API to containers that mount the socket of the engine or of skepd. They get the socket of a relay
 * instead: a process that outlives skepd, because a mounted socket file dies with its listener.
 */
export class SocketMounts {
  readonly #env: Env
  readonly #dataRoot: string
  readonly #folder: string
  readonly #folderFd: number
  readonly #apiSockets: readonly string[]
  /** The socket paths that have a relay, as users specified them. */
  readonly #sources = new Set<string>()
  readonly #queue = new SerialQueue()
  #engine: DockerEngine | undefined
  #mayHaveDeadMounts = true
  #isClosed = false

  private constructor(env: Env, dataRoot: string, apiSockets: readonly string[]) {
    this.#env = env
    this.#dataRoot = dataRoot
    this.#apiSockets = apiSockets
    this.#folder = join(dataRoot, mountsFolder)
    mkdirSync(this.#folder, { recursive: true, mode: 0o710 })
    this.#folderFd = openSync(this.#folder, 'r')
    for (const entry of readdirSync(this.#folder, { withFileTypes: true }))
      if (entry.isDirectory()) this.#sources.add(userSource(join(this.#folder, entry.name, relaySocket)))
  }

  /**
   * Starts the relays that ran before a reboot, and supervises all relays. Call it before the engine starts.
   * @param apiSockets the paths on which skepd serves its API.
   */
  static async open(env: Env, dataRoot: string, apiSockets: readonly string[]): Promise<SocketMounts> {
    const mounts = new SocketMounts(env, dataRoot, apiSockets)
    await mounts.#supervise()
    return mounts
  }

  /** The socket on which skepd must serve its API for the relays. The path is valid only in this process. */
  get upstreamPath(): string {
    return pathThrough(this.#folderFd, upstreamSocket)
  }

  /** Whether a container of this node has ever mounted a relay. */
  get isUsed(): boolean {
    return this.#sources.size > 0
  }

  /** Sets the engine. Until this is called, `redirect` changes nothing. */
  useEngine(engine: DockerEngine): void {
    this.#engine = engine
  }

  /**
   * Redirects a new container's mounts of an API socket to relays, and starts those relays.
   * @returns `body` itself if it has no such mount.
   * @throws {SwarmError} Unknown if a relay cannot start.
   */
  async redirect<T extends Pick<ContainerCreateBody, 'HostConfig'>>(body: T): Promise<T> {
    const engine = this.#engine
    const hostConfig = body.HostConfig ?? {}
    // Leave malformed mounts unchanged, so that the engine rejects them with its own error.
    const sources = mountsShape.validate(hostConfig) ? bindSources(hostConfig) : []
    if (engine === undefined || sources.length === 0) return body
    const sockets = [engine.socketPath, ...this.#apiSockets]
    // Stack files mount Docker's socket path even on Podman hosts. Redirect it too, unless something listens there.
    if ((await statSocket(dockerSocket)) === undefined) sockets.push(dockerSocket)
    const known = await Promise.all(sockets.map(resolveLinks))
    const relays = new Map<string, string>()
    for (const source of sources) {
      if (!known.includes(await resolveLinks(source))) continue
      await this.#ensureRelay(source)
      // With `--userns-remap`, the container's root must reach the socket.
      await chownIfAllowed(this.#folder, { uid: -1, gid: engine.containerRoot.gid })
      relays.set(source, relaySource(this.#dataRoot, source))
    }
    if (relays.size === 0) return body
    return { ...body, HostConfig: mapBindSources(hostConfig, (source) => relays.get(source) ?? source) }
  }

  /** Stops supervising the relays. They keep running. */
  close(): void {
    this.#isClosed = true
    closeSync(this.#folderFd)
  }

  async #supervise(): Promise<void> {
    if (this.#isClosed) return
    try {
      for (const source of this.#sources) await this.#ensureRelay(source)
      if (this.#mayHaveDeadMounts && this.isUsed && this.#engine !== undefined) {
        this.#mayHaveDeadMounts = false
        await renewDeadMounts(this.#env, this.#engine)
      }
    } catch (error) {
      this.#mayHaveDeadMounts = true
      const level = isTransient(error) ? 'debug' : 'warn'
      this.#env.log[level]({ err: errorText(error) }, "could not check the containers' API sockets; retrying")
    }
    this.#env.after(checkIntervalMs, () => void this.#supervise())
  }

  async #ensureRelay(source: string): Promise<void> {
    try {
      await this.#queue.run(() => this.#reconcile(source))
    } catch (error) {
      const text = `cannot serve the API to containers that mount ${source}: ${errorText(error)}`
      throw new SwarmError('Unknown', text, { cause: error })
    }
  }

  /** Starts the relay for `source` if it is not running, and copies the original socket's owner and mode to it. */
  async #reconcile(source: string): Promise<void> {
    const path = relaySource(this.#dataRoot, source)
    // At boot, the original socket may not exist yet. Then use the owner and mode of the previous relay's socket.
    const desired = (await statSocket(source)) ?? (await statSocket(path)) ?? { uid: 0, gid: 0, mode: 0o660 }
    if (!(await isListening(path))) {
      await mkdir(dirname(path), { recursive: true })
      // Remove the folder that an engine creates when the source of a mount is missing.
      if ((await statIfPresent(path))?.isDirectory()) await rmdir(path)
      await startRelay(this.#env, dirname(path))
      this.#env.log.info({ source }, 'started the relay for containers that mount this socket')
      this.#sources.add(source)
      this.#mayHaveDeadMounts = true
    }
    const { uid, gid, mode } = await stat(path)
    if (uid !== desired.uid || gid !== desired.gid) await chownIfAllowed(path, desired)
    if (mode !== desired.mode) await chmod(path, desired.mode)
  }
}

const statIfPresent = (path: string): Promise<Stats | undefined> => stat(path).catch(() => undefined)

async function statSocket(path: string): Promise<Stats | undefined> {
  const found = await statIfPresent(path)
  return found?.isSocket() ? found : undefined
}

/** Like `realpath`, but the last parts of the path need not exist. */
function resolveLinks(path: string): Promise<string> {
  return realpath(path).catch(async () => join(await resolveLinks(dirname(path)), basename(path)))
}

/** Changes the owner as far as permitted: a non-root user can only change the group, to one of their own. */
async function chownIfAllowed(path: string, { uid, gid }: Pick<Stats, 'uid' | 'gid'>): Promise<void> {
  if (process.getuid?.() === 0) await chown(path, uid, gid)
  else if (process.getgroups?.().includes(gid)) await chown(path, -1, gid)
}
