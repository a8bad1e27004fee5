import type { TSchema } from 'typebox'
import { namespacePath } from '../dataplane/attach/index.js'
import type { HostEngine } from '../engine/interface.js'
import { swarmNetworkIdLabel } from '../engine/swarm-networks.js'
import { containerShape, containersShape, networksShape, readAnswer } from '../engine/answers.js'
import type { EndpointSettings } from '../engine/types.js'
import type { Env } from '../env/env.js'
import type { AssignedTask, Executor, NetworkPlan } from '../executor/interface.js'
import { errorText, SwarmError } from '../model/errors.js'
import type { Shape } from '../model/shape.js'
import type { PortConfig } from '../model/spec/index.js'
import {
  attachCall,
  attachmentsCall,
  detachCall,
  nameAttachmentCall,
  type AttachArgs,
  type NameAttachmentArgs,
} from './attachment-calls.js'

/** How long the address of a container that went unnoticed stays taken. */
const sweepMs = 10_000

export interface JoinRequest extends AttachArgs {
  /** DNS servers that the user wants the container to ask. */
  readonly dns: readonly string[]
  /** Ports that the user publishes on this node. */
  readonly ports: readonly PortConfig[]
}

/** A container's place in a network of the swarm, before the container is in it. */
export interface JoinedNetwork {
  readonly id: string
  /** The engine's name for the network. */
  readonly name: string
  readonly endpoint: EndpointSettings
  readonly dns: NetworkPlan['Dns']
  /**
   * `ns:/run/netns/…`, on engines that cannot join the network: the container starts in a namespace that is already
   * in it, and that publishes its ports.
   */
  readonly namespace?: string
}

export interface AttachmentsOptions {
  readonly executor: Executor
  readonly engine: Pick<HostEngine, 'call'>
  readonly callManagers: (name: string, args: unknown) => Promise<unknown>
}

/**
 * Containers of this node that users connect to networks of the swarm. The managers give each container its addresses,
 * which it keeps as long as it exists. The engine and the managers know which containers exist, so nothing is lost with
 * this process.
 * Behaviour: moby daemon/cluster/networks.go, where containers get new addresses with each start.
 */
export class ContainerAttachments {
  readonly #env: Env
  readonly #options: AttachmentsOptions
  /** The containers are still to be made. */
  readonly #pending = new Map<string, AssignedTask>()
  /** Containers that are about to ask for addresses, and how many ever did. */
  #asking = 0
  #asked = 0
  #cancelSweep: () => void = () => undefined
  #isStopped = false

  constructor(env: Env, options: AttachmentsOptions) {
    this.#env = env
    this.#options = options
  }

  /**
   * Gets addresses in a network, and makes the network on the engine where it is missing.
   * @throws {SwarmError} NotFound; PermissionDenied for networks that are not attachable; Unavailable.
   */
  async join({ dns, ports, ...args }: JoinRequest, signal: AbortSignal): Promise<JoinedNetwork> {
    const task = await this.#attach(args)
    try {
      const spec = { ...task.spec, ContainerSpec: { DNSConfig: { Nameservers: dns } } }
      const endpoint = { spec: {}, ports, virtualIPs: [] }
      const plan = await this.#options.executor.planNetworks({ ...task, spec, endpoint }, signal)
      const [place] = Object.entries(plan.NetworkingConfig?.EndpointsConfig ?? {})
      const { Dns: servers, NetworkMode: mode = '' } = plan
      if (place !== undefined) return { id: task.id, name: place[0], endpoint: place[1], dns: servers }
      if (!mode.startsWith('ns:')) throw new SwarmError('Unknown', `network ${args.network} has no addresses`)
      return { id: task.id, name: args.network, endpoint: {}, dns: servers, namespace: mode }
    } catch (error) {
      await this.leave(task.id)
      throw error
    }
  }

  async #attach(args: AttachArgs): Promise<AssignedTask> {
    this.#asking++
    this.#asked++
    try {
      const task = (await this.#options.callManagers(attachCall, args)) as AssignedTask
      this.#pending.set(task.id, task)
      return task
    } finally {
      this.#asking--
    }
  }

  /** The container is in the network. Others find it by `names` from now on. */
  async joined(args: NameAttachmentArgs): Promise<void> {
    try {
      await this.#options.callManagers(nameAttachmentCall, args)
    } finally {
      await this.#settle(args.id)
    }
  }

  /** The container never came, or has left. */
  async leave(id: string): Promise<void> {
    try {
      await this.#options.callManagers(detachCall, { id })
    } finally {
      await this.#settle(id)
    }
  }

  /** Gives back what containers that are gone have left, and looks again while there are others. */
  async sweep(): Promise<void> {
    this.#cancelSweep()
    if (this.#asking + this.#pending.size > 0) {
      this.#sweepLater()
      return
    }
    const asked = this.#asked
    let isNeeded = true
    try {
      const tasks = (await this.#options.callManagers(attachmentsCall, {})) as readonly AssignedTask[]
      isNeeded = tasks.length > 0
      const held = isNeeded ? await this.#heldAddresses() : new Set()
      const gone = tasks.filter((task) => !placesOf(task).some((place) => held.has(place)))
      // A container that came meanwhile may be missing in the engine's answers.
      if (asked === this.#asked) for (const { id } of gone) await this.leave(id)
    } catch (error) {
      this.#env.log.debug(
        { err: errorText(error) },
        'could not free the addresses of removed containers; retrying later',
      )
    }
    if (isNeeded) this.#sweepLater()
  }

  stop(): void {
    this.#isStopped = true
    this.#cancelSweep()
  }

  #sweepLater(): void {
    this.#cancelSweep()
    if (!this.#isStopped) this.#cancelSweep = this.#env.after(sweepMs, () => void this.sweep())
  }

  async #settle(id: string): Promise<void> {
    const task = this.#pending.get(id)
    if (task === undefined) return
    await this.#options.executor.releaseNetworks(task, new AbortController().signal)
    this.#pending.delete(id)
    this.#sweepLater()
  }

  /**
   * `network ID address` of every container that is in a network of the swarm, running or not; `ns:…` of those that
   * began in a namespace.
   */
  async #heldAddresses(): Promise<ReadonlySet<string>> {
    const networks = await this.#ask(networksShape, '/networks')
    const ids = new Map(networks.map(({ Name, Labels }) => [Name, Labels?.[swarmNetworkIdLabel] ?? '']))
    const containers = await this.#ask(containersShape, '/containers/json?all=true')
    const held = new Set<string>()
    for (const { Id, NetworkSettings } of containers) {
      const names = Object.keys(NetworkSettings?.Networks ?? {})
      // A container in a namespace has no network that its engine knows.
      if (names.length > 0 && !names.some((name) => (ids.get(name) ?? '') !== '')) continue
      const container = await this.#ask(containerShape, `/containers/${Id}/json`)
      held.add(container.HostConfig?.NetworkMode ?? '')
      for (const [name, endpoint] of Object.entries(container.NetworkSettings.Networks ?? {})) {
        const { IPv4Address = '' } = endpoint.IPAMConfig ?? {}
        held.add(`${ids.get(name)} ${IPv4Address}`)
      }
    }
    return held
  }

  async #ask<S extends TSchema>(shape: Shape<S>, path: string) {
    const { status, body } = await this.#options.engine.call({ method: 'GET', path })
    if (status !== 200) throw new SwarmError('Unavailable', `the engine answers ${status} to ${path}`)
    return readAnswer(shape, `GET ${path}`, body)
  }
}

function placesOf({ id, networks }: AssignedTask): readonly string[] {
  const addresses = networks.flatMap(({ network, addresses }) =>
    addresses.map((address) => `${network.id} ${address.split('/')[0]}`),
  )
  return [...addresses, `ns:${namespacePath(id)}`]
}
