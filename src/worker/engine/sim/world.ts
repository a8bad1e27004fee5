import type { Env } from '../../../env/env.js'
import { ownValue } from '../../../env/own.js'
import { SwarmError } from '../../../model/errors.js'
import type { ContainerCreateBody } from '../types.js'
import { simBehaviour } from './behaviour.js'
import { SimContainer, type ContainerHost, type SimContainerSpec, type SavedContainer } from './container.js'
import { SimEvents } from './events.js'
import { SimImages } from './images.js'
import { SimNetworks, type SimNetwork } from './networks.js'
import { SimPorts } from './ports.js'
import { SimVolumes } from './volumes.js'

export interface SimWorldOptions {
  readonly hostname: string
  readonly cpus: number
  readonly memoryBytes: number
  /** Engine labels, `key=value`. */
  readonly labels?: readonly string[]
  /** Number of events that are buffered for `since` queries. Use 0 when one process simulates many nodes. */
  readonly eventLimit?: number
}

/** The version that simulated engines report: a number that clients can compare, marked as simulated. */
export const simEngineVersion = '28.0.0-simulated'

/** The containers, images and volumes of one simulated engine. It does no I/O, so thousands fit in a process. */
export class SimWorld {
  /** The ID that `docker info` shows. */
  readonly id: string
  readonly env: Env
  readonly options: SimWorldOptions
  readonly events: SimEvents
  readonly images: SimImages
  readonly volumes: SimVolumes
  readonly #host: ContainerHost
  readonly #byId = new Map<string, SimContainer>()
  readonly #byName = new Map<string, SimContainer>()
  readonly #startListeners = new Set<(container: SimContainer) => void>()
  readonly #startedAtMs: number
  #networks: SimNetworks | undefined
  #pid = 1000

  constructor(env: Env, options: SimWorldOptions) {
    this.id = env.randomBytes(16).toString('hex')
    this.env = env
    this.#startedAtMs = env.nowMs()
    this.options = options
    this.events = new SimEvents(env, options.eventLimit ?? 256)
    this.images = new SimImages(env, this.events)
    this.volumes = new SimVolumes(env, this.events)
    this.#host = {
      env,
      events: this.events,
      ports: new SimPorts(),
      nextPid: () => ++this.#pid,
      started: (container) => this.#startListeners.forEach((listener) => listener(container)),
      stopped: (container) => {
        if (container.spec.autoRemove) this.remove(container, { force: true, volumes: true })
      },
    }
  }

  /** Calls `listener` with each container that starts. */
  onStart(listener: (container: SimContainer) => void): () => void {
    this.#startListeners.add(listener)
    return () => this.#startListeners.delete(listener)
  }

  /** The engine's networks. Created lazily, because most `skep sim` nodes never use them. */
  get networks(): SimNetworks {
    this.#networks ??= new SimNetworks(this.env, this.events, this.options.hostname, this.#startedAtMs)
    return this.#networks
  }

  /** Returns all containers, newest first. */
  containers(): readonly SimContainer[] {
    return [...this.#byId.values()].reverse()
  }

  /** Finds a container by ID, name (with or without a leading slash) or ID prefix. */
  find(text: string): SimContainer | undefined {
    const name = text.startsWith('/') ? text.slice(1) : text
    const exact = this.#byId.get(text) ?? this.#byName.get(name)
    if (exact !== undefined || !/^[0-9a-f]+$/.test(text)) return exact
    const matches = [...this.#byId.values()].filter(({ id }) => id.startsWith(text))
    return matches.length === 1 ? matches[0] : undefined
  }

  /**
   * Creates a container, and the volumes that it mounts.
   * @param name empty to generate one.
   * @param body returns the container's configuration, which must not change. It is called now, and on each inspect.
   * @throws {SwarmError} NotFound if the image is missing; AlreadyExists if the name is taken; InvalidArgument for
   * malformed labels.
   */
  create(name: string, body: () => ContainerCreateBody): SimContainer {
    const config = body()
    const image = this.images.find(config.Image)
    if (image === undefined) throw new SwarmError('NotFound', `No such image: ${config.Image}`)
    const id = this.env.randomBytes(32).toString('hex')
    const finalName = name === '' ? `sim_${id.slice(0, 12)}` : name
    const other = this.#byName.get(finalName)
    if (other !== undefined) {
      throw new SwarmError(
        'AlreadyExists',
        `Conflict. The container name "/${finalName}" is already in use by container "${other.id}". ` +
          'You have to remove (or rename) that container to be able to reuse that name.',
      )
    }
    const volumes = this.#createVolumes(config)
    const spec = this.#buildSpec(config, { id, name: finalName, imageId: image.id, volumes, body })
    const container = this.#add(new SimContainer(this.#host, spec))
    container.announce()
    return container
  }

  /**
   * Restores a container that was saved before the daemon restarted, as if it had kept running.
   * @throws {SwarmError} NotFound if its image is missing.
   */
  restore(saved: SavedContainer, config: ContainerCreateBody): SimContainer {
    const image = this.images.find(config.Image)
    if (image === undefined) throw new SwarmError('NotFound', `No such image: ${config.Image}`)
    const { id, name, volumes } = saved
    const spec = this.#buildSpec(config, { id, name, imageId: image.id, volumes, body: () => config })
    this.#pid = Math.max(this.#pid, saved.pid)
    return this.#add(new SimContainer(this.#host, spec, saved))
  }

  #buildSpec(
    config: ContainerCreateBody,
    given: Pick<SimContainerSpec, 'id' | 'name' | 'imageId' | 'volumes' | 'body'>,
  ): SimContainerSpec {
    const labels = config.Labels ?? {}
    const argv = [...(config.Entrypoint ?? []), ...(config.Cmd ?? [])]
    const test = config.Healthcheck?.Test ?? []
    return {
      image: config.Image,
      labels,
      behaviour: simBehaviour(labels, argv),
      hasHealthcheck: test.length > 0 && test[0] !== '' && test[0] !== 'NONE',
      stopSignal: signalName(config.StopSignal ?? ''),
      stopTimeout: config.StopTimeout,
      autoRemove: config.HostConfig?.AutoRemove ?? false,
      ports: requestedPorts(config),
      networks: listNetworks(config),
      ...given,
    }
  }

  #add(container: SimContainer): SimContainer {
    this.#byId.set(container.id, container)
    this.#byName.set(container.spec.name, container)
    return container
  }

  /**
   * Removes a container and, with `volumes`, its anonymous volumes that no other container mounts.
   * @throws {SwarmError} AlreadyExists (a conflict) if it is running and `force` is not set.
   */
  remove(container: SimContainer, options: { force: boolean; volumes: boolean }): void {
    if (container.state === 'removed' || !this.#byId.has(container.id)) return
    if (container.state === 'running' && !options.force) {
      throw new SwarmError(
        'AlreadyExists',
        `You cannot remove a running container ${container.id}. Stop the container before attempting removal or force remove`,
      )
    }
    this.#byId.delete(container.id)
    this.#byName.delete(container.spec.name)
    container.removed()
    if (!options.volumes) return
    for (const name of container.spec.volumes) {
      const volume = this.volumes.get(name)
      if (volume?.anonymous === true && this.usersOfVolume(name).length === 0) this.volumes.remove(volume)
    }
  }

  /** Returns the IDs of the containers that mount a volume. */
  usersOfVolume(name: string): readonly string[] {
    return [...this.#byId.values()].filter(({ spec }) => spec.volumes.includes(name)).map(({ id }) => id)
  }

  /** Returns the containers in a network that are running or have not been started yet. */
  usersOfNetwork({ id, name }: SimNetwork): readonly SimContainer[] {
    return [...this.#byId.values()].filter(
      ({ state, spec }) =>
        (state === 'running' || state === 'created') &&
        spec.networks.some((network) => network === name || network === id),
    )
  }

  /** Returns the containers that were created from an image. */
  usersOfImage(id: string): readonly SimContainer[] {
    return [...this.#byId.values()].filter(({ spec }) => spec.imageId === id)
  }

  #createVolumes(config: ContainerCreateBody): readonly string[] {
    const names: string[] = []
    for (const mount of config.HostConfig?.Mounts ?? []) {
      if (mount.Type !== 'volume') continue
      const { Labels, DriverConfig } = mount.VolumeOptions ?? {}
      const volume = this.volumes.ensure(mount.Source ?? '', {
        labels: Labels,
        driver: DriverConfig?.Name,
        options: DriverConfig?.Options,
      })
      names.push(volume.name)
    }
    for (const bind of config.HostConfig?.Binds ?? []) {
      const [source = ''] = bind.split(':')
      if (!source.startsWith('/')) names.push(this.volumes.ensure(source).name)
    }
    for (const _target of Object.keys(config.Volumes ?? {})) names.push(this.volumes.ensure('').name)
    return names
  }
}

const signalNumbers: Readonly<Record<string, string>> = {
  1: 'SIGHUP',
  2: 'SIGINT',
  3: 'SIGQUIT',
  9: 'SIGKILL',
  10: 'SIGUSR1',
  12: 'SIGUSR2',
  15: 'SIGTERM',
}

/** Normalizes a signal name: `TERM`, `sigterm`, `15` and the empty string all become `SIGTERM`. */
export function signalName(text: string): string {
  if (text === '') return 'SIGTERM'
  const byNumber = ownValue(signalNumbers, text)
  if (byNumber !== undefined) return byNumber
  const upper = text.toUpperCase()
  return upper.startsWith('SIG') ? upper : `SIG${upper}`
}

/** The network that a container joins if it specifies none, or specifies `default`. */
const defaultNetwork = 'bridge'

function listNetworks({ HostConfig: host, NetworkingConfig: networking }: ContainerCreateBody) {
  const endpoints = Object.keys(networking?.EndpointsConfig ?? {})
  const requested = endpoints.length > 0 ? endpoints : [host?.NetworkMode ?? '']
  const names = requested
    .filter((name) => name !== '')
    .map((name) => (name === 'default' ? defaultNetwork : name))
  return names.length === 0 ? [defaultNetwork] : [...new Set(names)]
}

function requestedPorts(config: ContainerCreateBody): SimContainerSpec['ports'] {
  return Object.entries(config.HostConfig?.PortBindings ?? {}).flatMap(([key, bindings]) => {
    const [target = '', protocol = 'tcp'] = key.split('/')
    return (bindings ?? []).map(({ HostPort }) => ({
      target: Number(target),
      protocol,
      port: Number(HostPort === undefined || HostPort === '' ? 0 : HostPort),
    }))
  })
}
