import type { IncomingMessage, ServerResponse } from 'node:http'
import type { Duplex } from 'node:stream'
import {
  readResponse,
  type EngineRequest,
  type EngineResponse,
  type EngineStream,
} from '../../../client/transport.js'
import { abortable } from '../../../env/abortable.js'
import { anySignal } from '../../../env/any-signal.js'
import { inTime } from '../../../env/deadline.js'
import type { Env } from '../../../env/env.js'
import { errorText, SwarmError, hasCode } from '../../../model/errors.js'
import { infoShape } from '../../../client/responses.js'
import type { HostEngine, HostIds, LatestResponse } from '../interface.js'
import { clampApiVersion } from '../../../model/api-version.js'
import { engineConnection, readWhole, type DaemonConnection } from '../../../client/connection.js'
import {
  askVersions,
  getContainerRoot,
  refuseSwarm,
  isSwarmModeError,
  SwarmModeError,
  unknownEngine,
  type EngineFacts,
  type KnownEngine,
} from './facts.js'
import { LatestResponses } from './latest-responses.js'
import { passThrough, upgrade } from './proxy.js'

/** Limits how long skepd waits for its engine when it starts. */
const startMs = 3000

/**
 * A container engine behind a Unix socket: Docker, or Podman's Docker-compatible service. The engine may start later
 * than skepd, restart, or be upgraded at any time. So its version and features (`EngineFacts`) are cached, and read
 * again after a failed connection or a change of its API version.
 */
export class DockerEngine implements HostEngine {
  readonly socketPath: string
  resumedInfo: EngineResponse | undefined
  readonly #env: Env
  readonly #connection: DaemonConnection
  readonly #closed = new AbortController()
  readonly #latest: LatestResponses
  #facts: EngineFacts
  /**
   * True if the engine may have been replaced or upgraded. Its version and features are then read again before the next
   * request.
   */
  #isStale = true
  #reloading: Promise<void> | undefined
  /** True while skepd waits for the engine to come up, until it first reads and accepts the engine's `/info`. */
  #isExpected = true
  #onIdentified: () => void = () => undefined

  private constructor(env: Env, { socketPath, facts, info }: KnownEngine) {
    this.#env = env
    this.socketPath = socketPath
    this.#connection = engineConnection(socketPath)
    this.#facts = facts
    this.#latest = new LatestResponses(env, (path) => this.call({ method: 'GET', path }))
    if (info !== undefined)
      this.#latest.remember('/info', { status: 200, headers: {}, body: Buffer.from(JSON.stringify(info)) })
  }

  /**
   * Connects to an engine, and reads its version and features. A slow engine counts as unavailable until it responds.
   * @throws {SwarmError} Unavailable if the engine is unreachable; FailedPrecondition if it is in Docker's swarm mode,
   * supports none of Skep's API versions, or is not a container engine.
   * @param awaitsMigration true if `skep migrate` may take over Docker's swarm, so swarm mode is not an error. The
   * engine is unavailable while in that mode.
   */
  static async open(
    env: Env,
    socketPath: string,
    known = unknownEngine(socketPath),
    awaitsMigration = false,
  ): Promise<DockerEngine> {
    const engine = new DockerEngine(env, known)
    const responded = engine.#resume().then(
      () => true,
      (error: unknown) => {
        if (hasCode(error, 'DeadlineExceeded')) return false
        if (awaitsMigration && error instanceof SwarmModeError) return true
        throw error
      },
    )
    if ((await inTime(env, startMs, responded)) !== true)
      env.log.warn(
        { engine: engine.description },
        'the container engine is slow to answer; skepd starts without it',
      )
    return engine
  }

  /** Returns a client for an engine that has not started yet. The engine counts as unavailable until it responds. */
  static expect(env: Env, known: KnownEngine): DockerEngine {
    return new DockerEngine(env, known)
  }

  /** The engine's socket, versions and last `/info` response, which skepd saves for its next start. */
  get known(): KnownEngine {
    const info = this.#latest.last('/info')
    return {
      socketPath: this.socketPath,
      facts: this.#facts,
      ...(info !== undefined && { info: JSON.parse(info.body.toString()) as Record<string, unknown> }),
    }
  }

  /**
   * Asks whether the engine is in Docker's own swarm mode.
   * @throws {SwarmError} Unavailable if it does not respond.
   */
  async isInSwarmMode(): Promise<boolean> {
    try {
      // Ask the engine directly instead of relying on `#refresh`, which can return before a concurrent refresh has
      // checked `/info`.
      const { body } = await this.call({ method: 'GET', path: '/info' })
      refuseSwarm(readResponse(infoShape, 'GET /info', body), this.description)
      return false
    } catch (error) {
      if (isSwarmModeError(error)) return true
      throw error
    }
  }

  /** Calls `listener` whenever the engine's versions and `/info` have been reloaded. */
  onIdentified(listener: () => void): void {
    this.#onIdentified = listener
  }

  get kind(): 'docker' | 'podman' {
    return this.#facts.kind
  }

  get description(): string {
    return this.#facts.description
  }

  get containerRoot(): HostIds {
    return this.#facts.containerRoot
  }

  get apiVersion(): string {
    return this.#facts.apiVersion
  }

  get minApiVersion(): string {
    return this.#facts.minApiVersion
  }

  get builderVersion(): string {
    return this.#facts.builderVersion
  }

  async call(request: EngineRequest, signal?: AbortSignal): Promise<EngineResponse> {
    return readWhole(await this.stream(request, signal), signal)
  }

  ask(path: string): Promise<LatestResponse> {
    return this.#latest.ask(path)
  }

  async stream(request: EngineRequest, signal?: AbortSignal): Promise<EngineStream> {
    if (signal === undefined) return this.#stream(request, this.#closed.signal)
    const until = anySignal([signal, this.#closed.signal])
    try {
      const response = await this.#stream(request, until.signal)
      response.body.once('close', until.release)
      return response
    } catch (error) {
      until.release()
      throw error
    }
  }

  async #stream(request: EngineRequest, until: AbortSignal): ReturnType<DaemonConnection['stream']> {
    if (this.#isStale) await abortable(until, this.#refresh())
    const send = () =>
      this.#connection.stream(
        { ...request, path: this.#buildPath(request.path, request.apiVersion ?? this.#facts.ownApi) },
        until,
      )
    try {
      const response = await send()
      this.#onResponse(response.headers)
      // If the engine was just replaced or upgraded, a 400 means that it does not support the API version we used. The
      // request had no effect, so it is safe to retry.
      if (!this.#isStale || response.status !== 400) return response
      response.body.resume()
      await this.#refresh()
      return await send()
    } catch (error) {
      if (hasCode(error, 'Unavailable')) this.#isStale = true
      throw error
    }
  }

  passThrough(request: IncomingMessage, response: ServerResponse, path: string, apiVersion: string): void {
    const pass = () =>
      passThrough(
        this.#env,
        this.socketPath,
        request,
        response,
        this.#buildPath(path, apiVersion),
        (headers) => this.#onResponse(headers),
      )
    if (this.#isStale) void this.#refresh().then(pass, pass)
    else pass()
  }

  upgrade(request: IncomingMessage, socket: Duplex, head: Buffer, path: string, apiVersion: string): void {
    const pass = () =>
      upgrade(this.#env, this.socketPath, request, socket, head, this.#buildPath(path, apiVersion))
    if (this.#isStale) void this.#refresh().then(pass, pass)
    else pass()
  }

  #buildPath(path: string, apiVersion: string): string {
    return `/v${clampApiVersion(apiVersion, this.minApiVersion, this.apiVersion)}${path}`
  }

  /**
   * Marks the cached engine details as stale if the `Api-Version` header has changed, or if `headers` is undefined
   * because the engine was unreachable.
   */
  #onResponse(headers: EngineResponse['headers'] | undefined): void {
    const { headerVersion } = this.#facts
    if (headers === undefined || (headers['api-version'] ?? headerVersion) !== headerVersion) {
      this.#isStale = true
    }
  }

  /** Reloads the engine's versions and `/info` if stale. @throws {SwarmError} Unavailable if it is down or unusable. */
  #refresh(): Promise<void> {
    if (!this.#isStale) return Promise.resolve()
    this.#reloading ??= this.#reloadOrFail().finally(() => {
      this.#reloading = undefined
    })
    return this.#reloading
  }

  async #reloadOrFail(): Promise<void> {
    const before = this.description
    try {
      await this.#readFacts()
    } catch (error) {
      if (this.#isExpected && !(error instanceof SwarmModeError))
        throw new SwarmError('Unavailable', this.#describeWait(error), { cause: error })
      // Report every failure as Unavailable, so that tasks wait until the engine is fixed.
      throw hasCode(error, 'Unavailable')
        ? error
        : new SwarmError('Unavailable', errorText(error), { cause: error })
    }
    if (this.description !== before && before !== unknownEngine(this.socketPath).facts.description) {
      this.#env.log.info(
        { engine: this.description, before },
        'the container engine has been replaced or upgraded',
      )
    }
  }

  /**
   * Detects the engine's type and version at startup. If it is the same Podman as in skepd's previous run, we wait only
   * for a ping and fetch the details in the background. Podman runs the package manager to respond to `/version` and
   * `/info`, which can be so slow that the managers would give up on this restarting node.
   */
  async #resume(): Promise<void> {
    const info = this.#latest.last('/info')
    if (this.kind !== 'podman' || info === undefined) return this.#readFacts()
    const { headers } = await this.#connection.call({ method: 'GET', path: '/_ping' }, this.#closed.signal)
    const isSame = 'libpod-api-version' in headers && headers['api-version'] === this.#facts.headerVersion
    if (!isSame) return this.#readFacts()
    this.#isStale = false
    this.resumedInfo = info
    void this.#readFacts()
      // Mark the cached engine details as stale, so that the next request reloads them and reports the error.
      .catch(() => (this.#isStale = true))
      .finally(() => (this.resumedInfo = undefined))
  }

  /**
   * Reads the engine's versions and `/info`.
   * @throws {SwarmError} the same errors as `open`, or DeadlineExceeded if `/info` is slow and has no cached response.
   */
  async #readFacts(): Promise<void> {
    this.#facts = { ...this.#facts, ...(await askVersions(this.socketPath, this.#closed.signal)) }
    this.#isStale = false
    try {
      const { body } = await this.ask('/info')
      const info = readResponse(infoShape, 'GET /info', body)
      refuseSwarm(info, this.description)
      this.#facts = { ...this.#facts, containerRoot: getContainerRoot(info) }
      this.#isExpected = false
      this.#onIdentified()
    } catch (error) {
      this.#isStale = true
      throw error
    }
  }

  #describeWait(error: unknown): string {
    return (
      `skepd runs this node's tasks on ${this.description}, which does not answer yet (${errorText(error)}): ` +
      'start that engine, or leave it for good with skepd --engine simulated'
    )
  }

  close(): Promise<void> {
    this.#closed.abort(new SwarmError('Unavailable', 'the connection to the container engine is closed'))
    return Promise.resolve()
  }
}
