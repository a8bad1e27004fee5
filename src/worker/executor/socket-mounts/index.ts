import { closeSync, mkdirSync, openSync, readdirSync, type Stats } from 'node:fs'
import { chmod, chown, mkdir, readdir, rm, rmdir, stat } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { mountsShape } from '../../../client/responses.js'
import { formatBypass } from '../../../model/services/discovery.js'
import { dockerSocket } from '../../../model/services/docker-socket.js'
import type { DockerEngine } from '../../engine/index.js'
import type { ContainerCreateBody } from '../../engine/types.js'
import { isListening, shortSocketPath } from '../../../env/detached.js'
import type { Env } from '../../../env/env.js'
import { SerialQueue } from '../../../env/serial-queue.js'
import { errorText, isTransient, SwarmError } from '../../../model/errors.js'
import { findBypass, resolveLinks } from './bypass.js'
import { renewDeadMounts } from './dead-mounts.js'
import { openTaskSocket, startRelay } from './relay.js'
import {
  listBindSources,
  discoveryDirectory,
  mapBindSources,
  mountsDirectory,
  relayDirectories,
  relaySocket,
  relaySource,
  taskOfSocket,
  taskSocket,
  upstreamSocket,
  userSource,
} from './sources.js'

const checkIntervalMs = 2000
/** Connection limit for one task's discovery socket, so that a hostile task cannot exhaust memory or descriptors. */
export const maxDiscoveryClients = 64

type WithHostConfig = Pick<ContainerCreateBody, 'HostConfig'>

/**
 * Exposes Skep's API to containers that mount the socket of the engine or of skepd. They get the socket of a relay
 * process instead. The relay outlives skepd, because a bind-mounted socket stops working when its listener exits.
 */
export class SocketMounts {
  readonly #env: Env
  readonly #dataRoot: string
  readonly #dataRootFd: number
  readonly #apiSockets: readonly string[]
  /** The paths of the relays' sockets. */
  readonly #relays = new Set<string>()
  readonly #queue = new SerialQueue()
  #engine: DockerEngine | undefined
  #mayHaveDeadMounts = true
  #isClosed = false
  #onDiscovery: (() => void) | undefined

  private constructor(env: Env, dataRoot: string, apiSockets: readonly string[]) {
    this.#env = env
    this.#dataRoot = dataRoot
    this.#apiSockets = apiSockets
    for (const directory of relayDirectories.map((name) => join(dataRoot, name))) {
      mkdirSync(directory, { recursive: true, mode: 0o700 })
      for (const entry of readdirSync(directory, { withFileTypes: true }))
        if (entry.isDirectory()) this.#relays.add(join(directory, entry.name, relaySocket))
    }
    this.#dataRootFd = openSync(dataRoot, 'r')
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

  /**
   * The socket path where skepd listens for the API connections that the relays forward. The path goes through one of
   * this process's file descriptors, so other processes cannot use it.
   */
  get upstreamPath(): string {
    return shortSocketPath(this.#dataRootFd, join(mountsDirectory, upstreamSocket))
  }

  /** Waits until a task mounts the service discovery socket. Returns the path on which skepd must serve that API. */
  async discoveryUpstreamPath(): Promise<string> {
    if (![...this.#relays].some(isForDiscovery))
      await new Promise<void>((resolve) => (this.#onDiscovery = resolve))
    return shortSocketPath(this.#dataRootFd, join(discoveryDirectory, upstreamSocket))
  }

  /** Whether any container on this node has ever mounted an API socket, and so been given a relay's socket instead. */
  get isUsed(): boolean {
    return this.#relays.size > 0
  }

  /** Provides the container engine once it is available. Until then, `redirect` leaves all mounts unchanged. */
  useEngine(engine: DockerEngine): void {
    this.#engine = engine
  }

  /**
   * Rewrites a container create request so that each mount of an API socket gets the socket of a relay process instead,
   * which forwards to skepd. Starts the relay if necessary.
   * @returns `body` itself if it has no such mount.
   * @throws {SwarmError} Unknown if a relay cannot start.
   */
  async redirect<T extends WithHostConfig>(body: T): Promise<T> {
    const engine = this.#engine
    const hostConfig = body.HostConfig ?? {}
    // Leave malformed mounts unchanged, so that the engine rejects them with its own error.
    const sources = mountsShape.validate(hostConfig) ? listBindSources(hostConfig) : []
    if (engine === undefined || sources.length === 0) return body
    const sockets = [engine.socketPath, ...this.#apiSockets]
    // Stack files often mount docker.sock even on Podman hosts. Redirect that path too if there is no socket there.
    if ((await statSocket(dockerSocket)) === undefined) sockets.push(dockerSocket)
    return this.#mountRelays(engine, body, await findSocketSources(sockets, sources))
  }

  /**
   * Like `redirect`, but for a task labelled `skep.api=discover`: its API socket mounts get the read-only service
   * discovery API instead of the full API. Each task has a socket of its own, so it cannot use up another's limits.
   * @param paths the host paths of the task's bind mounts and volumes, except secret files and cluster volumes.
   * @throws {SwarmError} PermissionDenied if a mount could expose the full API; Unknown if a relay cannot start.
   */
  async restrict<T extends WithHostConfig>(
    taskId: string,
    body: T,
    paths: Record<'binds' | 'volumes', readonly string[]>,
  ): Promise<T> {
    const engine = this.#engine
    if (engine === undefined) throw new SwarmError('Unavailable', 'the engine is not open yet')
    const sockets = [engine.socketPath, ...this.#apiSockets, dockerSocket]
    const sources = await findSocketSources(sockets, paths.binds)
    const others = [...paths.binds.filter((path) => !sources.includes(path)), ...paths.volumes]
    const bypass = await findBypass(others, [...sockets, this.#dataRoot])
    if (bypass !== undefined) throw new SwarmError('PermissionDenied', formatBypass(`the mount of ${bypass}`))
    return this.#mountRelays(engine, body, sources, taskId)
  }

  /** Deletes the discovery sockets of the tasks that `isGone` selects. The relays then close them. */
  async removeTaskSockets(isGone: (taskId: string) => boolean): Promise<void> {
    for (const directory of [...this.#relays].filter(isForDiscovery).map(dirname))
      for (const name of await readdir(directory)) {
        const taskId = taskOfSocket(name)
        if (taskId !== undefined && isGone(taskId))
          await rm(join(directory, name), { force: true, recursive: true })
      }
  }

  /** @param taskId given for a task that gets only the discovery API. */
  async #mountRelays<T extends WithHostConfig>(
    engine: DockerEngine,
    body: T,
    sources: readonly string[],
    taskId?: string,
  ): Promise<T> {
    if (sources.length === 0) return body
    const directory = taskId === undefined ? mountsDirectory : discoveryDirectory
    const getRelayPath = (source: string) => relaySource(this.#dataRoot, source, directory)
    const getSocketPath = (source: string) =>
      taskId === undefined ? getRelayPath(source) : join(dirname(getRelayPath(source)), taskSocket(taskId))
    for (const source of sources) await this.#ensureRelay(getRelayPath(source), taskId)
    // With `--userns-remap`, the container's root user needs group access to the directory to reach the socket. Group 0
    // gets none, because unprivileged containers often have it.
    const { gid } = engine.containerRoot
    await chownIfAllowed(join(this.#dataRoot, directory), { uid: -1, gid })
    await chmod(join(this.#dataRoot, directory), gid === 0 ? 0o700 : 0o710)
    const HostConfig = mapBindSources(body.HostConfig ?? {}, (source) =>
      sources.includes(source) ? getSocketPath(source) : source,
    )
    return { ...body, HostConfig }
  }

  /** Stops supervising the relays. They keep running. */
  close(): void {
    this.#isClosed = true
    closeSync(this.#dataRootFd)
  }

  async #supervise(): Promise<void> {
    if (this.#isClosed) return
    try {
      for (const path of this.#relays) await this.#ensureRelay(path)
      if (this.#mayHaveDeadMounts && this.isUsed && this.#engine !== undefined) {
        this.#mayHaveDeadMounts = false
        await renewDeadMounts(this.#env, this.#engine)
      }
    } catch (error) {
      this.#mayHaveDeadMounts = true
      const level = isTransient(error) ? 'debug' : 'warn'
      this.#env.log[level]({ err: error }, "could not check the containers' API sockets; retrying")
    }
    this.#env.after(checkIntervalMs, () => void this.#supervise())
  }

  async #ensureRelay(path: string, taskId?: string): Promise<void> {
    try {
      await this.#queue.run(() => this.#reconcile(path))
      if (taskId !== undefined) await openTaskSocket(dirname(path), taskId)
    } catch (error) {
      const text = `cannot serve the API to containers that mount ${userSource(path)}: ${errorText(error)}`
      throw new SwarmError('Unknown', text, { cause: error })
    }
  }

  /** Starts the relay at `path` if it is not running, and copies the original socket's owner and mode to it. */
  async #reconcile(path: string): Promise<void> {
    const source = userSource(path)
    const isLimited = isForDiscovery(path)
    const access = await chooseAccess(path)
    if (!(await isListening(path))) {
      await mkdir(dirname(path), { recursive: true })
      // If a container started while the socket was missing, the engine has created a directory in its place.
      if ((await statIfPresent(path))?.isDirectory()) await rmdir(path)
      await startRelay(this.#env, dirname(path), isLimited ? maxDiscoveryClients : undefined)
      this.#env.log.info({ source }, 'started the relay for containers that mount this socket')
      this.#relays.add(path)
      if (isLimited) this.#onDiscovery?.()
      this.#mayHaveDeadMounts = true
    }
    const { uid, gid, mode } = await stat(path)
    if (uid !== access.uid || gid !== access.gid) await chownIfAllowed(path, access)
    if ((mode & 0o7777) !== (access.mode & 0o7777)) await chmod(path, access.mode)
  }
}

/** Returns the owner and mode for a relay's socket. */
async function chooseAccess(relay: string): Promise<Pick<Stats, 'uid' | 'gid' | 'mode'>> {
  if (isForDiscovery(relay)) return { uid: 0, gid: 0, mode: 0o600 }
  // Copy them from the socket that the user asked to mount.
  const original = await statSocket(userSource(relay))
  if (original !== undefined) return original
  // At boot, that socket may not exist yet. Use the socket file that the previous relay left behind.
  const previous = await statSocket(relay)
  return previous ?? { uid: 0, gid: 0, mode: 0o660 }
}

const isForDiscovery = (relay: string) => relay.split('/').at(-3) === discoveryDirectory

const statIfPresent = (path: string): Promise<Stats | undefined> => stat(path).catch(() => undefined)

async function statSocket(path: string): Promise<Stats | undefined> {
  const stats = await statIfPresent(path)
  return stats?.isSocket() ? stats : undefined
}

/** Returns the `sources` that refer to one of the `sockets`, directly or through symlinks. */
async function findSocketSources(
  sockets: readonly string[],
  sources: readonly string[],
): Promise<readonly string[]> {
  const known = await Promise.all(sockets.map(resolveLinks))
  const resolved = await Promise.all(sources.map(resolveLinks))
  return sources.filter((_, at) => known.includes(resolved[at] ?? ''))
}

/** Changes the owner as far as permitted: a non-root user can only change the group, to one of their own. */
async function chownIfAllowed(path: string, { uid, gid }: Pick<Stats, 'uid' | 'gid'>): Promise<void> {
  if (process.getuid?.() === 0) await chown(path, uid, gid)
  else if (process.getgroups?.().includes(gid)) await chown(path, -1, gid)
}
