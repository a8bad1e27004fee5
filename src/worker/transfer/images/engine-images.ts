import { text } from 'node:stream/consumers'
import { Type, type TSchema } from 'typebox'
import type { Env } from '../../../env/env.js'
import { readLines } from '../../engine/docker/multiplexed.js'
import { infoShape, readProgress, readResponse, type EngineInfo } from '../../engine/responses.js'
import type { EngineRequest, HostEngine } from '../../engine/index.js'
import { SwarmError } from '../../../model/errors.js'
import { Shape } from '../../../model/shape.js'
import type { Platform } from '../../../model/spec/index.js'

/** `/info` is slow, because dockerd runs programs to answer it. Its folders and store change only with a restart. */
const infoKeptMs = 60_000

const orNull = <S extends TSchema>(schema: S) => Type.Optional(Type.Union([schema, Type.Null()]))

const imageShape = new Shape(
  Type.Object({
    Id: Type.String(),
    Os: Type.String(),
    Architecture: Type.String(),
    Variant: orNull(Type.String()),
    RepoTags: orNull(Type.Array(Type.String())),
    Metadata: orNull(Type.Object({ LastTagTime: Type.Optional(Type.String()) })),
  }),
)
const imagesShape = new Shape(
  Type.Array(
    Type.Object({
      Id: Type.String(),
      RepoTags: orNull(Type.Array(Type.String())),
      RepoDigests: orNull(Type.Array(Type.String())),
      Labels: orNull(Type.Record(Type.String(), Type.String())),
    }),
  ),
)
const containersShape = new Shape(Type.Array(Type.Object({ ImageID: Type.String() })))
const podmanRemovalShape = new Shape(Type.Object({ Errors: orNull(Type.Array(Type.String())) }))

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
  /** True if a container uses the image, even a stopped one. */
  readonly hasContainer: boolean
}

interface Repository {
  readonly name: string
  readonly login: { readonly username: string; readonly password: string }
}

/**
 * A client for the engine's image API. Methods throw `SwarmError`: Unavailable if the engine is down, Unknown if it
 * refuses the request.
 */
export class EngineImages {
  readonly #env: Env
  readonly #engine: Pick<HostEngine, 'call' | 'stream' | 'kind'>
  #info: { readonly value: EngineInfo; readonly atMs: number } | undefined

  constructor(env: Env, engine: Pick<HostEngine, 'call' | 'stream' | 'kind'>) {
    this.#env = env
    this.#engine = engine
  }

  async inspect(reference: string): Promise<ImageDetails | undefined> {
    const path = `/images/${reference}/json`
    const { status, body } = await this.#engine.call({ method: 'GET', path })
    if (status === 404) return undefined
    if (status >= 300) throw refusal({ method: 'GET', path }, body.toString())
    const { Id, Os, Architecture, Variant, RepoTags, Metadata } = readResponse(
      imageShape,
      `GET ${path}`,
      body,
    )
    return {
      id: fullId(Id),
      // Nodes report 32-bit ARM by its kernel name, `armv7l`, so use that name for images too.
      platform: { Architecture: Architecture === 'arm' ? 'armv7l' : Architecture, OS: Os },
      architecture: Architecture,
      variant: Variant || undefined,
      hasTag: (RepoTags ?? []).length > 0,
      lastTagTime: Metadata?.LastTagTime ?? '',
    }
  }

  async list(): Promise<readonly ListedImage[]> {
    const images = await this.#get(imagesShape, '/images/json')
    const containers = await this.#get(containersShape, '/containers/json?all=1')
    const inUse = new Set(containers.map(({ ImageID }) => fullId(ImageID)))
    return images.map(({ Id, RepoTags, RepoDigests, Labels }) => ({
      id: fullId(Id),
      tags: (RepoTags ?? []).filter((tag) => tag !== '<none>:<none>'),
      digests: RepoDigests ?? [],
      labels: Labels ?? {},
      hasContainer: inUse.has(fullId(Id)),
    }))
  }

  async info(): Promise<EngineInfo> {
    const atMs = this.#env.monotonicMs()
    if (this.#info === undefined || atMs - this.#info.atMs > infoKeptMs)
      this.#info = { value: await this.#get(infoShape, '/info'), atMs }
    return this.#info.value
  }

  /** False for Docker's containerd store, which uses the digest of the manifest or index instead. */
  async usesConfigDigestsAsIds(): Promise<boolean> {
    if (this.#engine.kind !== 'docker') return this.#engine.kind === 'podman'
    const { DriverStatus } = await this.info()
    return !(DriverStatus ?? []).some(([, value]) => value?.startsWith('io.containerd.snapshotter'))
  }

  async tag(reference: string, name: string): Promise<void> {
    const colon = name.lastIndexOf(':')
    const path = `/images/${reference}/tag?${query({ repo: name.slice(0, colon), tag: name.slice(colon + 1) })}`
    await this.#call({ method: 'POST', path })
  }

  /**
   * Removes a tag, and the image too if that was its last tag. Never forces the removal. Untagged parents stay, because
   * they are the cache of Podman and of Docker's legacy builder.
   */
  async remove(reference: string): Promise<void> {
    if (this.#engine.kind !== 'podman') {
      await this.#call({ method: 'DELETE', path: `/images/${reference}?noprune=1` })
      return
    }
    // Podman 4.3 ignores `noprune` in Docker's call. Its own call reports a refusal with status 200.
    const path = `/libpod/images/remove?${query({ images: reference, noprune: 'true' })}`
    const body = await this.#call({ method: 'DELETE', path })
    const { Errors } = readResponse(podmanRemovalShape, `DELETE ${path}`, body)
    if (Errors?.[0] !== undefined) throw refusal({ method: 'DELETE', path }, Errors[0])
  }

  /** Docker accepts plain HTTP on loopback by itself. Podman needs `tlsVerify`. */
  push({ name, login }: Repository, tag: string, signal: AbortSignal): Promise<void> {
    return this.#transfer(`/images/${name}/push?${query({ tag, tlsVerify: 'false' })}`, login, signal)
  }

  /** Podman ignores `tlsVerify` in Docker's call for a pull, so this uses Podman's own. */
  pull({ name, login }: Repository, digest: string, signal: AbortSignal): Promise<void> {
    const path =
      this.#engine.kind === 'podman'
        ? `/libpod/images/pull?${query({ reference: `${name}@${digest}`, tlsVerify: 'false' })}`
        : `/images/create?${query({ fromImage: name, tag: digest })}`
    return this.#transfer(path, login, signal)
  }

  /** Streams an image as the archive of `docker save`. */
  save(id: string, signal: AbortSignal): Promise<AsyncIterable<Buffer>> {
    return this.#open({ method: 'GET', path: `/images/${id}/get` }, signal)
  }

  load(upload: AsyncIterable<Buffer>, signal: AbortSignal): Promise<void> {
    const headers = { 'Content-Type': 'application/x-tar' }
    return this.#follow({ method: 'POST', path: '/images/load?quiet=1', headers, upload }, signal)
  }

  /**
   * The containerd store keeps the layers of an interrupted pull for hours, or until the next prune. This prune matches
   * no image.
   */
  async dropInterruptedPulls(): Promise<void> {
    if (await this.usesConfigDigestsAsIds()) return
    const filters = JSON.stringify({ label: ['skep.matches-nothing'] })
    await this.#call({ method: 'POST', path: `/images/prune?${query({ filters })}` })
  }

  #transfer(path: string, login: Repository['login'], signal: AbortSignal): Promise<void> {
    const auth = Buffer.from(JSON.stringify(login))
      .toString('base64')
      .replaceAll('+', '-')
      .replaceAll('/', '_')
    return this.#follow({ method: 'POST', path, headers: { 'X-Registry-Auth': auth } }, signal)
  }

  /** Reads a stream of progress to its end. */
  async #follow(request: EngineRequest, signal: AbortSignal): Promise<void> {
    for await (const line of readLines(await this.#open(request, signal))) {
      if (!line.includes('"error')) continue
      const { error } = readProgress(`POST ${request.path}`, line.toString())
      if (error !== undefined) throw new SwarmError('Unknown', error)
    }
  }

  async #open(request: EngineRequest, signal: AbortSignal): Promise<AsyncIterable<Buffer>> {
    const { status, body } = await this.#engine.stream(request, signal)
    if (status >= 300) throw refusal(request, await text(body))
    return body
  }

  async #get<S extends TSchema>(shape: Shape<S>, path: string) {
    return readResponse(shape, `GET ${path}`, await this.#call({ method: 'GET', path }))
  }

  async #call(request: EngineRequest): Promise<Buffer> {
    const { status, body } = await this.#engine.call(request)
    if (status >= 300) throw refusal(request, body.toString())
    return body
  }
}

const query = (values: Record<string, string>) => new URLSearchParams(values).toString()

/** Adds the `sha256:` prefix, which Podman omits in some responses. */
function fullId(id: string): string {
  return id.startsWith('sha256:') ? id : `sha256:${id}`
}

function refusal({ method, path }: EngineRequest, reason: string): SwarmError {
  return new SwarmError('Unknown', `the engine refused ${method} ${path}: ${reason.trim()}`)
}
