import { once } from 'node:events'
import { createServer, type Server, type Socket } from 'node:net'
import { createServer as createTlsServer, type Server as TlsServer, type TLSSocket } from 'node:tls'
import {
  createSigner,
  computeFingerprint,
  generateKey,
  issueApiCertificate,
  peerCertificate,
  publicKeyDer,
  serverTlsOptions,
} from '../ca/index.js'
import type { Env } from '../env/env.js'
import { systemFiles } from '../env/system-files.js'
import type { ApiCaller } from '../model/access/access.js'
import { errorText } from '../model/errors.js'
import type { Cluster } from '../model/objects.js'
import { anonymousCounter } from '../node/cluster-port/connection-limits.js'
import { handshakeTimeoutMs, refuse, createTlsAcceptor } from './handshake.js'

/** The swarm's settings for this manager's port for users. */
export interface UserPortSettings {
  readonly host: string
  readonly port: number
  /** The host names and addresses for which the port's certificate is valid. */
  readonly names: readonly string[]
  readonly ca: NonNullable<Cluster['accessCa']>
}

/** The port renews its certificate after half of this time. */
const certificateLifetimeMs = 30 * 86_400_000

/**
 * A manager's TLS port for the users that `skep user add` creates. The swarm's label `skep.access.listen` opens it.
 * This class only authenticates users, by their client certificates. `AccessCheck` decides what they may do.
 */
export class UserPort {
  /** Why the port is not open, although the swarm asks for it. */
  problem: string | undefined
  readonly #env: Env
  readonly #serve: (socket: Socket, caller: ApiCaller) => void
  readonly #unauthenticated = anonymousCounter(systemFiles)
  readonly #sockets = new Set<Socket>()
  #listener: { readonly address: string; readonly server: Server } | undefined
  #tls:
    | { readonly settings: UserPortSettings; readonly issuedAtMs: number; readonly server: TlsServer }
    | undefined

  constructor(env: Env, serve: (socket: Socket, caller: ApiCaller) => void) {
    this.#env = env
    this.#serve = serve
  }

  isCertified(name: string): boolean {
    return this.#tls?.settings.names.includes(name) === true
  }

  /** Opens, moves or closes the port, and renews its certificate if needed. Call it regularly. */
  update(settings: UserPortSettings | undefined): void {
    const address = settings && `${settings.host}:${settings.port}`
    if (address !== this.#listener?.address) this.close()
    if (settings === undefined || address === undefined) {
      this.problem = undefined
      return
    }
    const ageMs = this.#env.nowMs() - (this.#tls?.issuedAtMs ?? 0)
    const isSame = JSON.stringify(settings) === JSON.stringify(this.#tls?.settings)
    // The age is negative if the clock was set back.
    if (!isSame || ageMs < 0 || ageMs > certificateLifetimeMs / 2) this.#renew(settings)
    this.#listener ??= { address, server: this.#listen(settings, address) }
  }

  close(): void {
    this.#listener?.server.close()
    this.#listener = undefined
    for (const socket of this.#sockets) socket.destroy()
  }

  #listen({ host, port }: UserPortSettings, address: string): Server {
    const server = createServer({ allowHalfOpen: true }, (socket) => {
      this.#sockets.add(socket)
      socket.on('error', () => socket.destroy()).once('close', () => this.#sockets.delete(socket))
      if (this.#tls !== undefined) createTlsAcceptor(this.#tls.server, this.#unauthenticated)(socket)
    })
    server.on('error', (error) => this.#env.log.debug({ err: error }, 'the port for users failed'))
    once(server.listen(port, host), 'listening').then(
      () => {
        this.problem = undefined
        this.#env.log.info({ address }, 'serving users')
      },
      (error: unknown) => {
        const problem = `the port for users is closed on this manager: ${errorText(error)}. Free it, or change the swarm's label skep.access.listen`
        if (problem !== this.problem) this.#env.log.error({ address }, problem)
        this.problem = problem
        if (this.#listener?.server === server) this.#listener = undefined
      },
    )
    return server
  }

  #renew(settings: UserPortSettings): void {
    const { ca, names } = settings
    const key = generateKey(this.#env)
    const certificatePem = issueApiCertificate(this.#env, createSigner(ca.certPem, ca.keyPem), {
      commonName: 'skep manager',
      names,
      publicKeyDer: publicKeyDer(key),
      expiryMs: certificateLifetimeMs,
    })
    const server = createTlsServer({
      ...serverTlsOptions({ key, certificatePem, rootPem: ca.certPem }),
      allowHalfOpen: true,
      handshakeTimeout: handshakeTimeoutMs,
    })
    server.on('secureConnection', (socket) => this.#admit(socket))
    server.on('tlsClientError', (_, socket) => socket.destroy())
    this.#tls = { settings, issuedAtMs: this.#env.nowMs(), server }
  }

  /** Identifies the user of a connection. A client without a valid certificate never reaches the HTTP server. */
  #admit(socket: TLSSocket): void {
    socket.on('error', () => socket.destroy()).disableRenegotiation()
    try {
      const certificate = peerCertificate(socket)
      if (certificate === undefined) throw new Error('this port needs the certificate of a user')
      const fingerprint = computeFingerprint(certificate.publicKeyDer)
      const from = socket.remoteAddress?.replace(/^::ffff:/, '') ?? ''
      // The connection counter has limits only for nodes, so count the user like a worker node.
      if (this.#unauthenticated.proven(socket, { nodeId: fingerprint, role: 'worker', clusterId: '' }))
        this.#serve(socket, { name: certificate.subject.commonName ?? '', from, fingerprint })
      else socket.destroy()
    } catch (error) {
      refuse(
        socket,
        '401 Unauthorized',
        `${errorText(error)}: ask an administrator for one from 'skep user add'`,
      )
    }
  }
}
