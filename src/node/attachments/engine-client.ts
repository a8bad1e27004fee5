import {
  containerShape,
  containersShape,
  eventShape,
  networksShape,
  readResponse,
  type ContainerInspect,
  type ContainerSummary,
  type NetworkSummary,
} from '../../worker/engine/responses.js'
import { readLines } from '../../worker/engine/docker/multiplexed.js'
import type { EngineRequest, HostEngine } from '../../worker/engine/interface.js'
import type { EndpointSettings, NetworkCreateBody } from '../../worker/engine/types.js'
import { taskIdLabel } from '../../worker/executor/container-config.js'
import { refusal } from '../../worker/executor/dockerd/api.js'
import { hasCode, SwarmError } from '../../model/errors.js'

/** The engine events to watch. Podman's filters use `died` and `remove` where Docker's use `die` and `destroy`. */
const eventFilters = {
  type: ['container', 'network'],
  event: ['start', 'die', 'died', 'destroy', 'remove', 'rename', 'disconnect'],
}

export interface ContainerChange {
  readonly containerId: string
  /** True if the event is the start of a container that belongs to no task. */
  readonly isStandaloneStart: boolean
}

/** Engine API calls for attaching containers to swarm networks. All throw a `SwarmError` with the engine's message. */
export class EngineClient {
  readonly #engine: HostEngine

  constructor(engine: HostEngine) {
    this.#engine = engine
  }

  get isPodman(): boolean {
    return this.#engine.kind === 'podman'
  }

  /** Undefined if there is no such container. */
  async inspect(ref: string): Promise<ContainerInspect | undefined> {
    if (ref === '') return undefined
    const path = `/containers/${encodeURIComponent(ref)}/json`
    try {
      return readResponse(containerShape, `GET ${path}`, await this.#call({ method: 'GET', path }))
    } catch (error) {
      if (hasCode(error, 'NotFound')) return undefined
      throw error
    }
  }

  async containers(): Promise<readonly ContainerSummary[]> {
    const path = '/containers/json?all=1'
    return readResponse(containersShape, `GET ${path}`, await this.#call({ method: 'GET', path }))
  }

  async networks(): Promise<readonly NetworkSummary[]> {
    return readResponse(
      networksShape,
      'GET /networks',
      await this.#call({ method: 'GET', path: '/networks' }),
    )
  }

  async createNetwork(body: NetworkCreateBody): Promise<void> {
    await this.#call({ method: 'POST', path: '/networks/create', body })
  }

  async removeNetwork(id: string): Promise<void> {
    await this.#call({ method: 'DELETE', path: `/networks/${id}` })
  }

  async act(containerId: string, action: 'start' | 'stop'): Promise<void> {
    await this.#call({ method: 'POST', path: `/containers/${containerId}/${action}` })
  }

  /** Removes the container and its anonymous volumes. */
  async remove(containerId: string): Promise<void> {
    await this.#call({ method: 'DELETE', path: `/containers/${containerId}?v=1` })
  }

  async connect(network: string, Container: string, EndpointConfig: EndpointSettings): Promise<void> {
    const path = `/networks/${encodeURIComponent(network)}/connect`
    await this.#call({ method: 'POST', path, body: { Container, EndpointConfig } })
  }

  async disconnect(network: string, Container: string): Promise<void> {
    const path = `/networks/${encodeURIComponent(network)}/disconnect`
    await this.#call({ method: 'POST', path, body: { Container, Force: true } })
  }

  /**
   * Yields container changes until the engine ends the event stream.
   * @param onOpen called when the stream is open. No later change is missed.
   */
  async *changes(signal: AbortSignal, onOpen: () => void): AsyncIterable<ContainerChange> {
    const path = `/events?filters=${encodeURIComponent(JSON.stringify(eventFilters))}`
    const { status, body } = await this.#engine.stream({ method: 'GET', path }, signal)
    if (status !== 200)
      throw new SwarmError('Unknown', `the engine refused to send its events: status ${status}`)
    onOpen()
    for await (const line of readLines(body)) {
      const { Action, Actor } = readResponse(eventShape, 'GET /events', line)
      const containerId = Action === 'disconnect' ? Actor?.Attributes?.['container'] : Actor?.ID
      const isStandaloneStart = Action === 'start' && Actor?.Attributes?.[taskIdLabel] === undefined
      if (containerId !== undefined) yield { containerId, isStandaloneStart }
    }
  }

  async #call(request: EngineRequest): Promise<Buffer> {
    const { status, body } = await this.#engine.call(request)
    if (status >= 400) throw refusal(status, body)
    return body
  }
}
