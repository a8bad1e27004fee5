import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http'
import { once } from 'node:events'
import type { AddressInfo, Socket } from 'node:net'
import { join } from 'node:path'
import { buffer } from 'node:stream/consumers'
import { pipeline } from 'node:stream/promises'
import { asError } from '../../../env/as-error.js'
import { limitRequests } from '../../../env/http-limits.js'
import { getSocket } from '../../../env/paced-socket.js'
import { SerialQueue } from '../../../env/serial-queue.js'
import type { Chunks, ImageEnv } from './blob-store.js'
import {
  listBlobs,
  computeDigest,
  manifestType,
  type BlobId,
  type Descriptor,
  type ManifestFile,
} from './manifest.js'

/** The only repository of the registry. Its name also identifies the references that a crash has left in the engine. */
export const repository = 'skep-transfer'

/** The image that an engine may pull. */
export interface PullSource {
  readonly manifest: ManifestFile
  read(blob: Descriptor): Promise<Chunks>
}

/** The receiver of the image that an engine pushes. */
export interface PushTarget {
  /** Returns undefined for a blob that the engine must send. */
  getSize(digest: string): number | undefined
  put(content: Chunks): Promise<BlobId>
  addManifest(bytes: Buffer): void
}

/** One push or pull. */
export interface RegistrySession {
  /** `127.0.0.1:PORT/REPOSITORY`. */
  readonly name: string
  readonly login: { readonly username: string; readonly password: string }
  /** Aborts with the first error of the source or target. The engine would retry, and then report it less clearly. */
  readonly failed: AbortSignal
  /** Whether the engine has logged in. */
  readonly wasReached: boolean
}

interface Grant {
  readonly peer: PullSource | PushTarget
  readonly failure: AbortController
  wasReached: boolean
}

/** The limit for connections that have not authenticated yet. A new one replaces the oldest. */
const maxUnauthenticated = 256
const route = new RegExp(`^/v2/${repository}/(blobs/uploads|blobs|manifests)/([\\w:.-]*)$`)

/**
 * A minimal image registry on 127.0.0.1, through which this node's engine pushes images to skepd and pulls them from
 * it. It listens only during a push or pull. Each push or pull has a random password, which only the engine gets, and
 * which is valid only for that image.
 * Behaviour: opencontainers/distribution-spec, as far as Docker and Podman use it.
 */
export class LoopbackRegistry {
  readonly #env: ImageEnv
  readonly #directory: string
  /** The running sessions, by the SHA-256 of their `Authorization` header, so that timing reveals no password. */
  readonly #grants = new Map<string, Grant>()
  readonly #unauthenticated = new Set<Socket>()
  readonly #changes = new SerialQueue()
  #server: Server | undefined

  constructor(env: ImageEnv, directory: string) {
    this.#env = env
    this.#directory = directory
  }

  /** Serves `peer` while `work` runs. */
  async serve<T>(peer: PullSource | PushTarget, work: (session: RegistrySession) => Promise<T>): Promise<T> {
    const login = { username: 'skep', password: this.#env.randomBytes(24).toString('hex') }
    const key = hashAuthorization(
      `Basic ${Buffer.from(`${login.username}:${login.password}`).toString('base64')}`,
    )
    const grant: Grant = { peer, failure: new AbortController(), wasReached: false }
    this.#grants.set(key, grant)
    try {
      const server = await this.#changes.run(async () => (this.#server ??= await this.#listen()))
      return await work({
        name: `127.0.0.1:${getPort(server)}/${repository}`,
        login,
        failed: grant.failure.signal,
        get wasReached() {
          return grant.wasReached
        },
      })
    } finally {
      this.#grants.delete(key)
      await this.#changes.run(() => {
        if (this.#grants.size > 0) return
        this.#server?.close().closeAllConnections()
        for (const socket of this.#unauthenticated) socket.destroy()
        this.#server = undefined
      })
    }
  }

  /**
   * Listens on the same port as last time, if possible. Engines remember by host and port which layers a registry has.
   * With a new port, they would compress all layers again.
   */
  async #listen(): Promise<Server> {
    const { files } = this.#env
    const server = createServer({ requestTimeout: 0 }, (request, response) => this.#admit(request, response))
    limitRequests(server, {
      isTrusted: (bytes) => this.#grants.has(hashAuthorization(parseAuthorization(bytes))),
    })
    server.on('connection', (socket: Socket) => {
      this.#unauthenticated.add(socket.once('close', () => this.#unauthenticated.delete(socket)))
      const [oldest] = this.#unauthenticated
      if (this.#unauthenticated.size > maxUnauthenticated && oldest !== undefined)
        this.#unauthenticated.delete(oldest.destroy())
    })
    const path = join(this.#directory, 'registry-port')
    const lastPort = Number(files.read(path)) || 0
    const listen = async (port: number) => once(server.listen(port, '127.0.0.1'), 'listening')
    await listen(lastPort).catch(() => listen(0))
    server.on('error', (error) =>
      this.#env.log.warn({ err: error.message }, 'the registry lost a connection'),
    )
    // A full disk must not stop a pull. Without the file, the next push is only slower.
    if (getPort(server) !== lastPort)
      await Promise.allSettled([files.write(path, `${getPort(server)}`, 0o600)])
    return server
  }

  #admit(request: IncomingMessage, response: ServerResponse): void {
    const grant = this.#grants.get(hashAuthorization(request.headers.authorization ?? ''))
    if (grant === undefined) {
      response.writeHead(401, { 'WWW-Authenticate': 'Basic realm="skep"', Connection: 'close' }).end()
      return
    }
    this.#unauthenticated.delete(getSocket(request))
    grant.wasReached = true
    respond(grant.peer, request, response).catch((error: unknown) => {
      // If the engine has hung up, it reports the reason itself.
      if (!isHangUp(error)) grant.failure.abort(asError(error))
      response.destroy()
    })
  }
}

async function respond(
  peer: Grant['peer'],
  request: IncomingMessage,
  response: ServerResponse,
): Promise<void> {
  const { pathname, searchParams } = new URL(request.url ?? '', 'http://registry')
  const [, kind, name = ''] = route.exec(pathname) ?? []
  const reply = (status: number, headers = {}) => void response.writeHead(status, headers).end()
  const describe = ({ digest, size }: BlobId) => ({ 'Docker-Content-Digest': digest, 'Content-Length': size })
  const action = `${request.method} ${kind}`
  if (pathname === '/v2/') return reply(200)

  if ('manifest' in peer) {
    const { digest, bytes } = peer.manifest
    if (kind === 'manifests' && name === digest) {
      response.writeHead(200, { ...describe({ digest, size: bytes.length }), 'Content-Type': manifestType })
      return void response.end(bytes)
    }
    const blob = listBlobs(peer.manifest).find((blob) => blob.digest === name)
    if (blob === undefined || kind !== 'blobs') return reply(404)
    if (request.method !== 'GET') return reply(200, describe(blob))
    return pipeline(await peer.read(blob), response.writeHead(200, describe(blob)))
  }

  // Engines send a blob in one piece, with either PATCH or PUT. So an upload needs no state.
  const upload = { Location: `/v2/${repository}/blobs/uploads/new`, 'Docker-Upload-UUID': 'new' }
  const getSize = (digest: string) =>
    /^sha256:[0-9a-f]{64}$/.test(digest) ? peer.getSize(digest) : undefined
  switch (action) {
    case 'HEAD blobs': {
      const size = getSize(name)
      return size === undefined ? reply(404) : reply(200, describe({ digest: name, size }))
    }
    case 'POST blobs/uploads':
      return reply(202, { ...upload, Range: '0-0' })
    case 'PATCH blobs/uploads':
      return reply(202, { ...upload, Range: `0-${Math.max(0, (await peer.put(request)).size - 1)}` })
    case 'PUT blobs/uploads': {
      const digest = searchParams.get('digest') ?? ''
      if (request.headers['content-length'] !== '0') await peer.put(request)
      return getSize(digest) === undefined ? reply(400) : reply(201, { 'Docker-Content-Digest': digest })
    }
    case 'PUT manifests': {
      const bytes = await buffer(request)
      peer.addManifest(bytes)
      return reply(201, { 'Docker-Content-Digest': computeDigest(bytes) })
    }
    default:
      return reply(404)
  }
}

function isHangUp(error: unknown): boolean {
  const code = error instanceof Error && 'code' in error ? String(error.code) : ''
  return ['ECONNRESET', 'ERR_STREAM_PREMATURE_CLOSE', 'ERR_STREAM_UNABLE_TO_PIPE'].includes(code)
}

const parseAuthorization = (bytes: Buffer) =>
  /^Authorization: (.*)/m.exec(bytes.toString('latin1'))?.[1] ?? ''
const hashAuthorization = (authorization: string) => computeDigest(Buffer.from(authorization))
const getPort = (server: Server) => (server.address() as AddressInfo).port
