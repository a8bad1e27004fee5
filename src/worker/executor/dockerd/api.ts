import type { TSchema } from 'typebox'
import type { DockerEngine } from '../../engine/index.js'
import type { EngineRequest } from '../../engine/interface.js'
import { readAll, type EngineStream } from '../../engine/docker/connection.js'
import { readLines } from '../../engine/docker/multiplexed.js'
import {
  containerShape,
  containersShape,
  createdShape,
  diskUsageShape,
  imageListShape,
  imageNamesShape,
  imageShape,
  infoShape,
  networksShape,
  readProgress,
  readResponse,
  volumeShape,
  type ContainerInspect,
  type ContainerSummary,
  type EngineDiskUsage,
  type EngineInfo,
  type ImageNames,
  type NetworkSummary,
  type VolumeInspect,
} from '../../engine/responses.js'
import type { ContainerCreateBody, EndpointSettings, NetworkCreateBody } from '../../engine/types.js'
import type { PullProgress } from '../../../model/pull-progress.js'
import type { Shape } from '../../../model/shape.js'
import type { Spec } from '../../../model/spec/schema.js'
import { errorText, SwarmError, type ErrorCode, hasCode } from '../../../model/errors.js'
import { forPodman } from './podman.js'

const codes: Readonly<Record<number, ErrorCode>> = {
  400: 'InvalidArgument',
  401: 'Unauthenticated',
  403: 'PermissionDenied',
  404: 'NotFound',
  409: 'AlreadyExists',
  501: 'Unimplemented',
  503: 'Unavailable',
}

/**
 * The engine calls that tasks need. Every method throws a `SwarmError` with the engine's message. Its code is
 * Unavailable if the engine is unreachable, and otherwise follows the HTTP status (NotFound, AlreadyExists and so on).
 */
export class EngineApi {
  readonly engine: DockerEngine

  constructor(engine: DockerEngine) {
    this.engine = engine
  }

  async ping(signal: AbortSignal): Promise<void> {
    await this.#done({ method: 'GET', path: '/_ping' }, signal)
  }

  /** Returns the engine's `/info`. Falls back to the last cached response if the engine is slow. */
  async info(): Promise<EngineInfo> {
    const { status, body } = await this.engine.lastingInfo()
    if (status >= 400) throw refusal(status, body)
    return readResponse(infoShape, 'GET /info', body)
  }

  inspectContainer(id: string, signal?: AbortSignal): Promise<ContainerInspect> {
    return this.#json(
      containerShape,
      { method: 'GET', path: `/containers/${encodeURIComponent(id)}/json` },
      signal,
    )
  }

  /** Lists running and stopped containers. @param label an optional filter, `key` or `key=value`. */
  listContainers(label?: string): Promise<readonly ContainerSummary[]> {
    return this.#json(containersShape, {
      method: 'GET',
      path: `/containers/json?all=1&${labelFilter(label)}`,
    })
  }

  /** @returns the container's ID. */
  async createContainer(name: string, body: ContainerCreateBody, signal: AbortSignal): Promise<string> {
    const request: EngineRequest = {
      method: 'POST',
      path: `/containers/create?name=${encodeURIComponent(name)}`,
      body: this.engine.kind === 'podman' ? forPodman(body) : body,
    }
    const { Id } = await this.#json(createdShape, request, signal)
    return Id
  }

  async startContainer(id: string, signal: AbortSignal): Promise<void> {
    await this.#done({ method: 'POST', path: `/containers/${id}/start` }, signal)
  }

  /** @param timeout seconds to wait before the engine kills the container. */
  async stopContainer(id: string, timeout: number, signal: AbortSignal): Promise<void> {
    await this.#done({ method: 'POST', path: `/containers/${id}/stop?t=${timeout}` }, signal)
  }

  /** Runs a container's health check now, and resolves when it has finished. Only Podman has this call. */
  async runHealthCheck(id: string, signal: AbortSignal): Promise<void> {
    await this.#done({ method: 'GET', path: `/libpod/containers/${id}/healthcheck` }, signal)
  }

  /** Kills and removes a container, together with its anonymous volumes. */
  async removeContainer(id: string, signal?: AbortSignal): Promise<void> {
    await this.#done({ method: 'DELETE', path: `/containers/${id}?force=1&v=1` }, signal)
  }

  /** Removes a container unless it runs. Its volumes stay. */
  async removeStoppedContainer(id: string): Promise<void> {
    await this.#done({ method: 'DELETE', path: `/containers/${id}` })
  }

  /** @returns undefined if the engine lacks the image. */
  async findImage(image: string, signal?: AbortSignal): Promise<ImageNames | undefined> {
    try {
      return await this.#json(imageNamesShape, { method: 'GET', path: `/images/${image}/json` }, signal)
    } catch (error) {
      if (hasCode(error, 'NotFound')) return undefined
      throw error
    }
  }

  listImages(): Promise<readonly ImageNames[]> {
    return this.#json(imageListShape, { method: 'GET', path: '/images/json' })
  }

  /** Removes a name or an image, without force. Its untagged parents stay, because they may be a user's. */
  async removeImage(image: string): Promise<void> {
    await this.#done({ method: 'DELETE', path: `/images/${image}?noprune=1` })
  }

  diskUsage(signal: AbortSignal): Promise<EngineDiskUsage> {
    return this.#json(diskUsageShape, { method: 'GET', path: '/system/df' }, signal)
  }

  /** Returns the paths of the image's `VOLUME` instructions, exactly as the Dockerfile spells them. */
  async imageVolumes(image: string, signal: AbortSignal): Promise<readonly string[]> {
    const { Config } = await this.#json(imageShape, { method: 'GET', path: `/images/${image}/json` }, signal)
    return Object.keys(Config?.Volumes ?? {})
  }

  /** @param registryAuth base64url JSON as clients send it in `X-Registry-Auth`. */
  async pullImage(
    image: string,
    registryAuth: string | undefined,
    signal: AbortSignal,
    progress?: PullProgress,
  ): Promise<void> {
    const at = image.indexOf('@')
    const colon = at < 0 ? image.lastIndexOf(':') : -1
    const isTagged = colon > image.lastIndexOf('/')
    const query = new URLSearchParams(
      at >= 0
        ? { fromImage: untagged(image.slice(0, at)), tag: image.slice(at + 1) }
        : isTagged
          ? { fromImage: image.slice(0, colon), tag: image.slice(colon + 1) }
          : { fromImage: image, tag: 'latest' },
    )
    const { body } = await this.#open(
      {
        method: 'POST',
        path: `/images/create?${query.toString()}`,
        ...(registryAuth !== undefined &&
          registryAuth !== '' && { headers: { 'X-Registry-Auth': registryAuth } }),
      },
      signal,
    )
    for await (const line of readLines(body)) {
      const text = line.toString('utf8').trim()
      if (text === '') continue
      const { error, ...event } = readProgress('POST /images/create', text)
      if (error !== undefined) throw new SwarmError('Unknown', error)
      progress?.note(event)
    }
  }

  /** Creates a volume, unless one with that name and driver already exists. */
  async createVolume(
    body: {
      readonly Name: string
      readonly Driver?: string
      readonly DriverOpts?: Readonly<Record<string, string>>
      readonly Labels: Readonly<Record<string, string>>
    },
    signal: AbortSignal,
  ): Promise<void> {
    await this.#done({ method: 'POST', path: '/volumes/create', body }, signal)
  }

  inspectVolume(name: string, signal: AbortSignal): Promise<VolumeInspect> {
    return this.#json(volumeShape, { method: 'GET', path: `/volumes/${encodeURIComponent(name)}` }, signal)
  }

  /** Lists the engine's networks. @param label an optional label filter. */
  listNetworks(label?: string): Promise<readonly NetworkSummary[]> {
    return this.#json(networksShape, { method: 'GET', path: `/networks?${labelFilter(label)}` })
  }

  async createNetwork(body: NetworkCreateBody, signal: AbortSignal): Promise<void> {
    await this.#done({ method: 'POST', path: '/networks/create', body }, signal)
  }

  /** Creates a network that takes all its settings from the config-only network `config`. */
  async createNetworkFrom(config: string, Name: string, Driver: string, signal: AbortSignal): Promise<void> {
    const body = { Name, Driver, ConfigFrom: { Network: config } }
    await this.#done({ method: 'POST', path: '/networks/create', body }, signal)
  }

  /** @throws {SwarmError} PermissionDenied if a running container is connected to the network. */
  async removeNetwork(id: string): Promise<void> {
    await this.#done({ method: 'DELETE', path: `/networks/${id}` })
  }

  async connectNetwork(
    network: string,
    container: string,
    endpoint: EndpointSettings,
    signal: AbortSignal,
  ): Promise<void> {
    const body = { Container: container, EndpointConfig: endpoint }
    await this.#done(
      { method: 'POST', path: `/networks/${encodeURIComponent(network)}/connect`, body },
      signal,
    )
  }

  async disconnectNetwork(id: string, container: string): Promise<void> {
    await this.#done({
      method: 'POST',
      path: `/networks/${id}/disconnect`,
      body: { Container: container, Force: true },
    })
  }

  /** Returns a container's log as a raw stream. */
  async logs(id: string, query: URLSearchParams, signal: AbortSignal): Promise<AsyncIterable<Buffer>> {
    const { body } = await this.#open(
      { method: 'GET', path: `/containers/${id}/logs?${query.toString()}` },
      signal,
    )
    return body
  }

  /** Streams the engine's container events since `sinceMs` as JSON lines, until the stream ends or `signal` aborts. */
  async events(sinceMs: number | undefined, signal: AbortSignal): Promise<AsyncIterable<Buffer>> {
    const filters = encodeURIComponent(JSON.stringify({ type: ['container'] }))
    const since = sinceMs === undefined ? '' : `&since=${(sinceMs / 1000).toFixed(3)}`
    const { body } = await this.#open({ method: 'GET', path: `/events?filters=${filters}${since}` }, signal)
    return readLines(body)
  }

  /** True if the engine's in-memory event history still contains the container's `die` event. */
  async remembersEnd(id: string, nowMs: number, signal: AbortSignal): Promise<boolean> {
    const filters = encodeURIComponent(JSON.stringify({ container: [id], event: ['die'] }))
    const path = `/events?filters=${filters}&since=1&until=${(nowMs / 1000).toFixed(3)}`
    const { body } = await this.#open({ method: 'GET', path }, signal)
    return (await readBody(body, signal)).includes(id)
  }

  async #json<S extends TSchema>(
    shape: Shape<S>,
    request: EngineRequest,
    signal?: AbortSignal,
  ): Promise<Spec<S>> {
    const { body } = await this.#open(request, signal)
    return readResponse(shape, `${request.method} ${request.path}`, await readBody(body, signal))
  }

  async #done(request: EngineRequest, signal?: AbortSignal): Promise<void> {
    const { body } = await this.#open(request, signal)
    await readBody(body, signal)
  }

  /** @throws {SwarmError} if the response has status 400 or higher. */
  async #open(request: EngineRequest, signal?: AbortSignal): Promise<EngineStream> {
    const response = await this.engine.stream(request, signal)
    if (response.status < 400) return response
    throw refusal(response.status, await readBody(response.body, signal))
  }
}

/** Converts an engine's error response (status 400 or higher) to a `SwarmError`. */
export const refusal = (status: number, body: Buffer): SwarmError =>
  new SwarmError(codes[status] ?? 'Unknown', messageOf(body.toString()))

const labelFilter = (label: string | undefined): string =>
  label === undefined ? '' : `filters=${encodeURIComponent(JSON.stringify({ label: [label] }))}`

async function readBody(body: AsyncIterable<Buffer>, signal: AbortSignal | undefined): Promise<Buffer> {
  try {
    return await readAll(body)
  } catch (error) {
    if (signal?.aborted === true) throw signal.reason
    const reason = errorText(error)
    throw new SwarmError('Unavailable', `the container engine did not finish its response: ${reason}`, {
      cause: error,
    })
  }
}

function messageOf(text: string): string {
  try {
    const { message } = JSON.parse(text) as { message?: unknown }
    return typeof message === 'string' ? message : text.trim()
  } catch {
    // Some error responses are plain text.
    return text.trim()
  }
}

/** Removes the tag from an image name: `localhost:5000/a:1` becomes `localhost:5000/a`. */
function untagged(name: string): string {
  const colon = name.lastIndexOf(':')
  return colon > name.lastIndexOf('/') ? name.slice(0, colon) : name
}
