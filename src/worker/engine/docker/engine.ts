import type { IncomingHttpHeaders, IncomingMessage, ServerResponse } from 'node:http'
import type { Duplex } from 'node:stream'
import { anySignal } from '../../../env/any-signal.js'
import { inTime } from '../../../env/deadline.js'
import type { Env } from '../../../env/env.js'
import { errorText, SwarmError, hasCode } from '../../../model/errors.js'
import { infoShape, readResponse } from '../responses.js'
import type { EngineRequest, EngineResponse, HostEngine, LatestResponse } from '../interface.js'
import { clampApiVersion } from '../../../model/api-version.js'
import { EngineConnection, readAll, type EngineStream } from './connection.js'
import {
  askVersions,
  containerRootOf,
  refuseSwarm,
  unknownEngine,
  type EngineFacts,
  type HostIds,
  type KnownEngine,
} from './facts.js'
import { LatestResponses } from './latest-responses.js'
import { passThrough, upgrade } from './proxy.js'

/** Limits how long skepd waits for its engine when it starts. */
const startMs = 3000

/** A container engine behind a unix socket: Docker, or Podman's Docker-compatible service. */
export class DockerEngine implements HostEngine {
  readonly #env: Env
  readonly #connection: EngineConnection
  readonly #closed = new AbortController()
  readonly #latest: LatestResponses
  #facts: EngineFacts
  /** Another engine may answer by now: an upgraded one, say. Asked before the next request. */
  #isStale = true
  #asking: Promise<void> | undefined
  /** It has not answered since this process began. */
  #isExpected = true
  /** `GET /info` of skepd's last run, while `#resume` waits for a new response. */
  #resumedInfo: EngineResponse | undefined
  #onIdentified: () => void = () => undefined

  private constructor(env: Env, { socketPath, facts, info }: KnownEngine) {
    this.#env = env
    this.#connection = new EngineConnection(socketPath)
    this.#facts = facts
    this.#latest = new LatestResponses(env, (path) => this.call({ method: 'GET', path }))
    if (info !== undefined)
      this.#latest.remember('/info', { status: 200, headers: {}, body: Buffer.from(JSON.stringify(info)) })
  }

  /**
   * Connects to an engine and asks for its version and abilities. A slow engine counts as away until it answers.
   * @throws {SwarmError} Unavailable when it cannot be reached; FailedPrecondition when it is in a swarm of
   *   its own, speaks no version of the API that Skep does, or is no engine.
   */
  static async open(env: Env, socketPath: string, known = unknownEngine(socketPath)): Promise<DockerEngine> {
    const engine = new DockerEngine(env, known)
    const answered = engine.#resume().then(
      () => true,
      (error: unknown) => {
        if (hasCode(error, 'DeadlineExceeded')) return false
        throw error
      },
    )
    if ((await inTime(env, startMs, answered)) !== true)
      env.log.warn(
        { engine: engine.description },
        'the container engine is slow to answer; skepd starts without it',
      )
    return engine
  }

  /** An engine that has not started yet. It counts as away until it answers. */
  static expect(env: Env, known: KnownEngine): DockerEngine {
    return new DockerEngine(env, known)
  }

  /** Facts about this engine for the next start of skepd. */
  get known(): KnownEngine {
    const info = this.#latest.last('/info')
    return {
      socketPath: this.#connection.socketPath,
      facts: this.#facts,
      ...(info !== undefined && { info: JSON.parse(info.body.toString()) as Record<string, unknown> }),
    }
  }

  /** Calls `listener` each time that `known` has been read from the engine again. */
  onIdentified(listener: () => void): void {
    this.#onIdentified = listener
  }

  get socketPath(): string {
    return this.#connection.socketPath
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

  async call(request: EngineRequest): Promise<EngineResponse> {
    const { status, headers, body } = await this.stream(request)
    try {
      return { status, headers, body: await readAll(body) }
    } catch (error) {
      throw new SwarmError(
        'Unavailable',
        `the container engine did not finish its response: ${errorText(error)}`,
        {
          cause: error,
        },
      )
    }
  }

  /** `GET /info` for callers that need only what rarely changes. The response may come from skepd's last run. */
  async lastingInfo(): Promise<EngineResponse> {
    return this.#resumedInfo ?? this.ask('/info')
  }

  ask(path: string): Promise<LatestResponse> {
    return this.#latest.ask(path)
  }

  /**
   * The head of an answer, with its body still to come: logs, events, progress. The signal cuts it off.
   * @throws {SwarmError} Unavailable when the engine cannot be reached.
   */
  async stream(request: EngineRequest, signal?: AbortSignal): Promise<EngineStream> {
    if (signal === undefined) return this.#stream(request, this.#closed.signal)
    const until = anySignal([signal, this.#closed.signal])
    try {
      const answer = await this.#stream(request, until.signal)
      answer.body.once('close', until.release)
      return answer
    } catch (error) {
      until.release()
      throw error
    }
  }

  async #stream(request: EngineRequest, until: AbortSignal): Promise<EngineStream> {
    await this.#refresh()
    const send = () =>
      this.#connection.send(
        { ...request, path: this.#pathFor(request.path, request.apiVersion ?? this.#facts.ownApi) },
        until,
      )
    try {
      const answer = await send()
      this.#onResponse(answer.headers)
      // Of a version that this engine does not speak: nothing was done.
      if (!this.#isStale || answer.status !== 400 || request.archive !== undefined) return answer
      answer.body.resume()
      await this.#refresh()
      return await send()
    } catch (error) {
      if (isUnavailable(error)) this.#isStale = true
      throw error
    }
  }

  passThrough(request: IncomingMessage, response: ServerResponse, path: string, apiVersion: string): void {
    const pass = () =>
      passThrough(
        this.#env,
        this.#connection.dialer,
        request,
        response,
        this.#pathFor(path, apiVersion),
        (headers) => this.#onResponse(headers),
      )
    if (this.#isStale) void this.#refresh().then(pass, pass)
    else pass()
  }

  upgrade(request: IncomingMessage, socket: Duplex, head: Buffer, path: string, apiVersion: string): void {
    const pass = () =>
      upgrade(this.#env, this.#connection.dialer, request, socket, head, this.#pathFor(path, apiVersion))
    if (this.#isStale) void this.#refresh().then(pass, pass)
    else pass()
  }

  #pathFor(path: string, apiVersion: string): string {
    return `/v${clampApiVersion(apiVersion, this.minApiVersion, this.apiVersion)}${path}`
  }

  /** Engines tell their newest API version with every answer. Undefined: it could not be reached. */
  #onResponse(headers: IncomingHttpHeaders | undefined): void {
    const { headerVersion } = this.#facts
    if (headers === undefined || (headers['api-version'] ?? headerVersion) !== headerVersion) {
      this.#isStale = true
    }
  }

  /** @throws {SwarmError} Unavailable when the engine is away, or is one that cannot be used. */
  #refresh(): Promise<void> {
    if (!this.#isStale) return Promise.resolve()
    this.#asking ??= this.#askAgain().finally(() => {
      this.#asking = undefined
    })
    return this.#asking
  }

  async #askAgain(): Promise<void> {
    const before = this.description
    try {
      await this.#ask()
    } catch (error) {
      if (this.#isExpected) throw new SwarmError('Unavailable', this.#expectedText(error), { cause: error })
      // Tasks wait for an engine that is put right.
      throw isUnavailable(error) ? error : new SwarmError('Unavailable', errorText(error), { cause: error })
    }
    if (this.description !== before) {
      this.#env.log.info(
        { engine: this.description, before },
        'the container engine has been replaced or upgraded',
      )
    }
  }

  /**
   * As `#ask`, but a known Podman only has to answer a ping. Podman runs the package manager for `/version` and `/info`,
   * which can take longer than the managers wait for a node that restarts.
   */
  async #resume(): Promise<void> {
    const info = this.#latest.last('/info')
    if (this.kind !== 'podman' || info === undefined) return this.#ask()
    const { headers, body } = await this.#connection.send(
      { method: 'GET', path: '/_ping' },
      this.#closed.signal,
    )
    body.resume()
    const isSame = 'libpod-api-version' in headers && headers['api-version'] === this.#facts.headerVersion
    if (!isSame) return this.#ask()
    this.#isStale = false
    this.#resumedInfo = info
    void this.#ask()
      // The next request asks again, and reports the error.
      .catch(() => (this.#isStale = true))
      .finally(() => (this.#resumedInfo = undefined))
  }

  /** @throws {SwarmError} as `open`; DeadlineExceeded if the engine has never answered `/info`. */
  async #ask(): Promise<void> {
    this.#facts = { ...this.#facts, ...(await askVersions(this.#connection, this.#closed.signal)) }
    this.#isStale = false
    try {
      const { body } = await this.ask('/info')
      const info = readResponse(infoShape, 'GET /info', body)
      refuseSwarm(info, this.description)
      this.#facts = { ...this.#facts, containerRoot: containerRootOf(info) }
      this.#isExpected = false
      this.#onIdentified()
    } catch (error) {
      this.#isStale = true
      throw error
    }
  }

  #expectedText(error: unknown): string {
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

const isUnavailable = (error: unknown): boolean => hasCode(error, 'Unavailable')
