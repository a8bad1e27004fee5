import { createdShape, readAnswer } from '../../engine/answers.js'
import type { EngineResponse } from '../../engine/interface.js'
import type { EndpointSettings, HostConfig, PortBinding } from '../../engine/types.js'
import type { Env } from '../../env/env.js'
import { errorText, SwarmError, hasCode } from '../../model/errors.js'
import type { PortConfig } from '../../model/spec/index.js'
import type { JoinedNetwork } from '../../node/container-attachments.js'
import type { Backend } from '../backend.js'
import { engineJson } from '../http/engine.js'
import { findNetworkToInspect } from './find.js'
import { localNetworks } from './local.js'

const shortIdLength = 12

/** A container's place in a network, and the aliases that its user gave it there. */
export interface NetworkPlace extends JoinedNetwork {
  readonly aliases: readonly string[]
}

/** Networks of the cluster, for containers that users make on this node. */
export class AttachableNetworks {
  readonly #env: Env
  readonly #backend: Backend
  readonly #closing: AbortSignal

  constructor(env: Env, backend: Backend, closing: AbortSignal) {
    this.#env = env
    this.#backend = backend
    this.#closing = closing
  }

  /** Whether the cluster has, or on a worker may have, the network. What is not clear is for the engine to say. */
  async mayBeOfCluster(ref: string): Promise<boolean> {
    const { swarm, engine } = this.#backend
    if (swarm.attachments === undefined) return false
    const view = swarm.localManager()?.view
    try {
      const local = await localNetworks(this.#env, engine)
      return findNetworkToInspect(local, view, ref, '').owner === 'swarm'
    } catch (error) {
      if (!(error instanceof SwarmError)) throw error
      return error.code === 'NotFound' && view === undefined
    }
  }

  /** What the engine calls a network of the cluster that it has. What is wrong with `ref` is for the engine to say. */
  async carrierOf(ref: string): Promise<string | undefined> {
    const { swarm, engine } = this.#backend
    if (swarm.attachments === undefined) return undefined
    try {
      const found = findNetworkToInspect(await localNetworks(this.#env, engine), undefined, ref, '')
      return found.owner === 'swarm' ? found.engineId : undefined
    } catch (error) {
      if (error instanceof SwarmError) return undefined
      throw error
    }
  }

  /**
   * Gets a container a place in a network of the cluster.
   * @returns undefined where the cluster has no such network.
   * @throws {SwarmError} Unknown, as Docker answers 500 whatever the reason.
   */
  async join(
    ref: string,
    settings: EndpointSettings,
    host: HostConfig = {},
  ): Promise<NetworkPlace | undefined> {
    const { IPv4Address = '', IPv6Address = '' } = settings.IPAMConfig ?? {}
    const addresses = [IPv4Address, IPv6Address].filter((address) => address !== '')
    try {
      const request = { network: ref, addresses, dns: host.Dns ?? [], ports: publishedPorts(host) }
      const place = await this.#backend.swarm.attachments?.join(request, this.#closing)
      if (place === undefined) return undefined
      const aliases = settings.Aliases ?? []
      return { ...place, endpoint: merged(settings, place.endpoint), aliases }
    } catch (error) {
      if (hasCode(error, 'NotFound')) return undefined
      throw new SwarmError('Unknown', `Could not attach to network ${ref}: ${errorText(error)}`, {
        cause: error,
      })
    }
  }

  /** Places in those of the networks that are the cluster's, by the name that the user gave: in all or in none. */
  async joinAll(
    refs: readonly string[],
    endpoints: Readonly<Record<string, EndpointSettings>>,
    host: HostConfig,
  ): Promise<ReadonlyMap<string, NetworkPlace>> {
    const places = new Map<string, NetworkPlace>()
    try {
      for (const ref of refs) {
        if (!(await this.mayBeOfCluster(ref))) continue
        const place = await this.join(ref, endpoints[ref] ?? {}, host)
        if (place !== undefined) places.set(ref, place)
      }
      checkNamespaces([...places.values()], host)
      return places
    } catch (error) {
      await this.#leave([...places.values()])
      throw error
    }
  }

  /**
   * Lets the engine make or connect the container, and tells the managers what came of it.
   * @param container that is to be connected; empty for one that the engine makes.
   */
  async settle(
    places: readonly NetworkPlace[],
    container: string,
    call: () => Promise<EngineResponse>,
  ): Promise<EngineResponse> {
    let answer: EngineResponse
    try {
      answer = await call()
    } catch (error) {
      await this.#leave(places)
      throw error
    }
    if (answer.status >= 400) await this.#leave(places)
    else await this.#joined(places, container === '' ? createdIn(answer) : container)
    return answer
  }

  async #joined(places: readonly NetworkPlace[], ref: string): Promise<void> {
    try {
      await this.#name(places, ref)
    } catch (error) {
      const text = 'other containers do not find this one by its names: connect it to its network again'
      this.#env.log.warn({ container: ref, err: errorText(error) }, text)
    }
  }

  async #name(places: readonly NetworkPlace[], ref: string): Promise<void> {
    const path = `/containers/${encodeURIComponent(ref)}/json`
    const container = (await engineJson(this.#backend.engine, path)) as {
      readonly Id: string
      readonly Name: string
      readonly Config: { readonly Hostname?: string }
    }
    const { Id: containerId, Name, Config } = container
    const own = [Name.replace(/^\//, ''), containerId.slice(0, shortIdLength), Config.Hostname ?? '']
    for (const { id, aliases } of places) {
      const names = [...new Set([...own, ...aliases])].filter((name) => name !== '')
      await this.#backend.swarm.attachments?.joined({ id, containerId, names })
    }
  }

  async #leave(places: readonly NetworkPlace[]): Promise<void> {
    for (const { id } of places) {
      try {
        await this.#backend.swarm.attachments?.leave(id)
      } catch (error) {
        this.#env.log.warn(
          { err: errorText(error) },
          'could not free the address of a container that never started; retrying later',
        )
      }
    }
  }
}

/**
 * The user's settings with the managers' addresses. With aliases of the engine, its DNS would answer with this
 * container alone: on the data path, the managers' tables have them.
 */
function merged(settings: EndpointSettings, { Aliases, DriverOpts, IPAMConfig }: EndpointSettings) {
  return {
    ...settings,
    IPAMConfig: { ...settings.IPAMConfig, ...IPAMConfig },
    Aliases: Aliases === undefined ? [] : [...new Set([...(settings.Aliases ?? []), ...(Aliases ?? [])])],
    ...(DriverOpts !== undefined && { DriverOpts: { ...settings.DriverOpts, ...DriverOpts } }),
  }
}

/** A port binding as services have it: without an address of the host or a range of ports. */
const isPlain = ({ HostIp = '', HostPort = '' }: PortBinding): boolean =>
  ['', '0.0.0.0', '::'].includes(HostIp) && /^\d*$/.test(HostPort)

/** `{ '80/tcp': [{ HostPort: '8080' }] }`; port 0 stands for any free one. */
function publishedPorts({ PortBindings }: HostConfig): readonly PortConfig[] {
  return Object.entries(PortBindings ?? {}).flatMap(([key, bindings]) => {
    const [target, protocol = 'tcp'] = key.split('/')
    return (bindings ?? []).filter(isPlain).map(({ HostPort = '' }) => ({
      Protocol: protocol,
      TargetPort: Number(target),
      PublishedPort: Number(HostPort),
      PublishMode: 'host',
    }))
  })
}

/** @throws {SwarmError} for what a container that starts in a ready namespace cannot have. */
function checkNamespaces(places: readonly NetworkPlace[], { PortBindings }: HostConfig): void {
  if (places.every(({ namespace }) => namespace === undefined)) return
  const limit = 'with Podman, a container in a network of the swarm'
  if (places.length > 1) throw new SwarmError('InvalidArgument', `${limit} cannot join a second network`)
  const bindings = Object.values(PortBindings ?? {}).flatMap((some) => some ?? [])
  if (!bindings.every(isPlain))
    throw new SwarmError(
      'InvalidArgument',
      `${limit} can only publish single ports on all addresses: use --publish PORT:PORT`,
    )
}

function createdIn({ body }: EngineResponse): string {
  return readAnswer(createdShape, 'POST /containers/create', body).Id
}
