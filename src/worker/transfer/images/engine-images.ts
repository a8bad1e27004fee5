import type { Readable } from 'node:stream'
import { text } from 'node:stream/consumers'
import { Type, type TSchema } from 'typebox'
import { readProgress, readResponse } from '../../engine/responses.js'
import type { EngineRequest, HostEngine } from '../../engine/index.js'
import { SwarmError } from '../../../model/errors.js'
import { Shape } from '../../../model/shape.js'
import type { Platform } from '../../../model/spec/index.js'

const orNull = <S extends TSchema>(schema: S) => Type.Optional(Type.Union([schema, Type.Null()]))

const imageShape = new Shape(
  Type.Object({
    Id: Type.String(),
    Os: Type.String(),
    Architecture: Type.String(),
    Metadata: orNull(Type.Object({ LastTagTime: Type.Optional(Type.String()) })),
  }),
)
const imagesShape = new Shape(
  Type.Array(
    Type.Object({
      Id: Type.String(),
      RepoTags: orNull(Type.Array(Type.String())),
      Labels: orNull(Type.Record(Type.String(), Type.String())),
    }),
  ),
)
const containersShape = new Shape(Type.Array(Type.Object({ ImageID: Type.String() })))
const infoShape = new Shape(Type.Object({ DriverStatus: orNull(Type.Array(Type.Array(Type.String()))) }))

export interface ImageDetails {
  /** The image ID, in the form `sha256:…`. */
  readonly id: string
  readonly platform: Platform
  /** Changes whenever the image gets a tag. Empty on Podman. */
  readonly lastTagTime: string
}

export interface ListedImage {
  readonly id: string
  readonly tags: readonly string[]
  readonly labels: Readonly<Record<string, string>>
  /** True if a container uses the image, even a stopped one. */
  readonly hasContainer: boolean
}

/**
 * A client for the engine's image API. Methods throw `SwarmError`: Unavailable if the engine is down, Unknown if it
 * refuses the request.
 */
export class EngineImages {
  readonly #engine: Pick<HostEngine, 'call' | 'stream' | 'kind'>

  constructor(engine: Pick<HostEngine, 'call' | 'stream' | 'kind'>) {
    this.#engine = engine
  }

  async inspect(reference: string): Promise<ImageDetails | undefined> {
    const path = `/images/${reference}/json`
    const { status, body } = await this.#engine.call({ method: 'GET', path })
    if (status === 404) return undefined
    if (status >= 300) throw refusal({ method: 'GET', path }, body.toString())
    const { Id, Os, Architecture, Metadata } = readResponse(imageShape, `GET ${path}`, body)
    return {
      id: fullId(Id),
      // Nodes report 32-bit ARM by its kernel name, `armv7l`, so use that name for images too.
      platform: { Architecture: Architecture === 'arm' ? 'armv7l' : Architecture, OS: Os },
      lastTagTime: Metadata?.LastTagTime ?? '',
    }
  }

  async list(): Promise<readonly ListedImage[]> {
    const images = await this.#get(imagesShape, '/images/json')
    const containers = await this.#get(containersShape, '/containers/json?all=1')
    const inUse = new Set(containers.map(({ ImageID }) => fullId(ImageID)))
    return images.map(({ Id, RepoTags, Labels }) => ({
      id: fullId(Id),
      tags: (RepoTags ?? []).filter((tag) => tag !== '<none>:<none>'),
      labels: Labels ?? {},
      hasContainer: inUse.has(fullId(Id)),
    }))
  }

  /**
   * Whether an image's ID is the digest of its config, as in Podman and Docker's classic image store. Docker's
   * containerd store uses the manifest or index digest instead.
   */
  async usesConfigDigestsAsIds(): Promise<boolean> {
    if (this.#engine.kind === 'simulated') return false
    if (this.#engine.kind === 'podman') return true
    const { DriverStatus } = await this.#get(infoShape, '/info')
    return !(DriverStatus ?? []).some(([, value]) => value?.startsWith('io.containerd.snapshotter'))
  }

  async tag(id: string, name: string): Promise<void> {
    const [repo = '', tag = ''] = name.split(':')
    await this.#call({
      method: 'POST',
      path: `/images/${id}/tag?${new URLSearchParams({ repo, tag }).toString()}`,
    })
  }

  /** Removes a tag, and the image too if that was its last tag. Never forces the removal. */
  async remove(reference: string): Promise<void> {
    await this.#call({ method: 'DELETE', path: `/images/${reference}` })
  }

  async save(reference: string, signal: AbortSignal): Promise<AsyncIterable<Buffer>> {
    return this.#stream({ method: 'GET', path: `/images/${reference}/get` }, signal)
  }

  async load(archive: Readable, signal: AbortSignal): Promise<void> {
    const request = { method: 'POST', path: '/images/load?quiet=1', archive } as const
    const lines = (await text(await this.#stream(request, signal))).split('\n')
    for (const line of lines.filter((one) => one.startsWith('{'))) {
      const { error, stream } = readProgress('POST /images/load', line)
      // The containerd store reports a full disk in a progress message instead of an error.
      if (error !== undefined || stream.startsWith('Error unpacking')) throw refusal(request, error ?? stream)
    }
  }

  async #get<S extends TSchema>(shape: Shape<S>, path: string) {
    return readResponse(shape, `GET ${path}`, await this.#call({ method: 'GET', path }))
  }

  async #call(request: EngineRequest): Promise<Buffer> {
    const { status, body } = await this.#engine.call(request)
    if (status >= 300) throw refusal(request, body.toString())
    return body
  }

  async #stream(request: EngineRequest, signal: AbortSignal): Promise<AsyncIterable<Buffer>> {
    const { status, body } = await this.#engine.stream(request, signal)
    if (status >= 300) throw refusal(request, await text(body))
    return body
  }
}

/** Adds the `sha256:` prefix, which Podman omits in some responses. */
function fullId(id: string): string {
  return id.startsWith('sha256:') ? id : `sha256:${id}`
}

function refusal({ method, path }: EngineRequest, reason: string): SwarmError {
  return new SwarmError('Unknown', `the engine refused ${method} ${path}: ${reason.trim()}`)
}
