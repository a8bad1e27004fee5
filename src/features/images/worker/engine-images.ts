import type { Env } from '../../../env/env.js'
import { filtersQuery } from '../../../model/filters.js'
import { EngineApi, fullId, transferImage } from '../../../worker/engine/api.js'
import { infoShape, type EngineInfo } from '../../../client/responses.js'
import type { ContainerCache } from '../../../worker/engine/container-cache.js'
import type { HostEngine } from '../../../worker/engine/index.js'
import type { Platform } from '../../../model/spec/index.js'

/**
 * `/info` is slow, because dockerd starts processes to collect it. Its directories and store change only with a restart.
 */
const infoKeptMs = 60_000

export interface ImageDetails {
  /** The image ID, in the form `sha256:…`. */
  readonly id: string
  readonly platform: Platform
  /** The processor, as manifests name it. */
  readonly architecture: string
  readonly variant: string | undefined
  readonly hasTag: boolean
  /** Changes whenever the image gets a tag. Empty on Podman. */
  readonly lastTagTime: string
}

export interface ListedImage {
  readonly id: string
  readonly tags: readonly string[]
  /** References of the form `NAME@DIGEST`. */
  readonly digests: readonly string[]
  readonly labels: Readonly<Record<string, string>>
}

interface Repository {
  readonly name: string
  readonly login: { readonly username: string; readonly password: string }
}

/** Nodes report 32-bit ARM by its kernel name, `armv7l`, so images get that name too. */
export function nodePlatform(architecture: string, OS: string): Platform {
  return { Architecture: architecture === 'arm' ? 'armv7l' : architecture, OS }
}

/** Accesses the engine's images for transfers between nodes. Methods throw the errors of `EngineApi`. */
export class EngineImages {
  readonly #env: Env
  readonly #api: EngineApi
  readonly #containers: ContainerCache | undefined
  #info: { readonly value: EngineInfo; readonly atMs: number } | undefined

  /** @param containers if absent, each call of `idsInUse` lists all containers. */
  constructor(env: Env, engine: HostEngine, containers?: ContainerCache) {
    this.#containers = containers
    this.#env = env
    this.#api = new EngineApi(engine)
  }

  async inspect(reference: string): Promise<ImageDetails | undefined> {
    const image = await this.#api.findImage(reference)
    if (image === undefined) return undefined
    const { Id, Os = '', Architecture = '', Variant, RepoTags, Metadata } = image
    return {
      id: fullId(Id),
      platform: nodePlatform(Architecture, Os),
      architecture: Architecture,
      variant: Variant || undefined,
      hasTag: (RepoTags ?? []).length > 0,
      lastTagTime: Metadata?.LastTagTime ?? '',
    }
  }

  async list(): Promise<readonly ListedImage[]> {
    const images = await this.#api.listImages()
    return images.map(({ Id, RepoTags, RepoDigests, Labels }) => ({
      id: fullId(Id),
      tags: (RepoTags ?? []).filter((tag) => tag !== '<none>:<none>'),
      digests: RepoDigests ?? [],
      labels: Labels ?? {},
    }))
  }

  /** Returns the IDs of the images that have a container, even a stopped one. */
  async idsInUse(): Promise<ReadonlySet<string>> {
    const containers = await (this.#containers?.list() ?? this.#api.listContainers())
    return new Set(containers.map(({ ImageID = '' }) => fullId(ImageID)))
  }

  async info(): Promise<EngineInfo> {
    const atMs = this.#env.monotonicMs()
    if (this.#info === undefined || atMs - this.#info.atMs > infoKeptMs)
      this.#info = { value: await this.#api.read(infoShape, 'GET', '/info'), atMs }
    return this.#info.value
  }

  /** False for Docker's containerd store, which uses the digest of the manifest or index instead. */
  async usesConfigDigestsAsIds(): Promise<boolean> {
    if (this.#api.engine.kind !== 'docker') return this.#api.engine.kind === 'podman'
    const { DriverStatus } = await this.info()
    return !(DriverStatus ?? []).some(([, value]) => value?.startsWith('io.containerd.snapshotter'))
  }

  tag(reference: string, name: string): Promise<void> {
    return this.#api.tagImage(reference, name)
  }

  remove(reference: string): Promise<void> {
    return this.#api.removeImage(reference)
  }

  /** Docker accepts plain HTTP on loopback by itself. Podman needs `tlsVerify`. */
  push({ name, login }: Repository, tag: string, signal: AbortSignal): Promise<void> {
    return this.#transfer(`/images/${name}/push?${query({ tag, tlsVerify: 'false' })}`, login, signal)
  }

  /** On Podman, this uses the libpod API, because its Docker-compatible pull ignores `tlsVerify`. */
  pull({ name, login }: Repository, digest: string, signal: AbortSignal): Promise<void> {
    const path =
      this.#api.engine.kind === 'podman'
        ? `/libpod/images/pull?${query({ reference: `${name}@${digest}`, tlsVerify: 'false' })}`
        : `/images/create?${query({ fromImage: name, tag: digest })}`
    return this.#transfer(path, login, signal)
  }

  /** Streams an image as the archive of `docker save`. */
  async save(id: string, signal: AbortSignal): Promise<AsyncIterable<Buffer>> {
    return (await this.#api.open('GET', `/images/${id}/get`, { signal })).body
  }

  load(upload: AsyncIterable<Buffer>, signal: AbortSignal): Promise<void> {
    const headers = { 'Content-Type': 'application/x-tar' }
    return transferImage(this.#api, '/images/load?quiet=1', { headers, upload, signal })
  }

  /**
   * Deletes the layers of interrupted pulls, which the containerd store keeps for hours or until the next prune. It
   * runs a prune whose filter matches no image.
   */
  async dropInterruptedPulls(): Promise<void> {
    if (await this.usesConfigDigestsAsIds()) return
    await this.#api.send('POST', `/images/prune?${filtersQuery({ label: ['skep.matches-nothing'] })}`)
  }

  #transfer(path: string, login: Repository['login'], signal: AbortSignal): Promise<void> {
    const auth = Buffer.from(JSON.stringify(login))
      .toString('base64')
      .replaceAll('+', '-')
      .replaceAll('/', '_')
    return transferImage(this.#api, path, { headers: { 'X-Registry-Auth': auth }, signal })
  }
}

const query = (values: Record<string, string>) => new URLSearchParams(values).toString()
