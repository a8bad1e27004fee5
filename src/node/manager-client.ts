import type { WebSocket } from 'ws'
import {
  certificateIdentity,
  clientTlsOptions,
  lenientTlsOptions,
  peerIdentity,
  type KeyReadWriter,
} from '../ca/index.js'
import type { IoEnv } from '../env/io.js'
import { webSocketConnection, type Connection, type IssuedCertificate } from '../wire/index.js'
import { formatHostPort, type HostPort } from './addresses.js'
import { askForRoot, certificateCall, certificateTimeoutMs, readIssued } from './certificates.js'
import { callNode, type CallOptions } from './cluster-port/cluster-calls.js'
import { openSocket } from './cluster-port/open-socket.js'
import { Remotes, type WeightedManager } from './remotes.js'

export const sessionPath = '/session'

/** The manager that runs on this node. */
export interface OwnManager {
  /** The address at which this node connects to its own manager. */
  readonly address: HostPort
  readonly advertiseAddr: () => string
  /**
   * Has the local manager renew this node's certificate, even if expired. Returns undefined unless it is the leader.
   */
  readonly issue: (csrPem: string) => Promise<IssuedCertificate> | undefined
}

/** Chooses a manager, and connects to it with this node's credentials. */
export class ManagerClient {
  readonly remotes: Remotes
  own: OwnManager | undefined
  readonly #env: IoEnv
  readonly #keys: KeyReadWriter
  readonly #nodeId: string
  readonly #onForeignRoot: (rootPem: string) => void

  /**
   * @param onForeignRoot called if a manager's certificate is signed by an unknown root CA. It receives that root,
   * which has not been verified.
   */
  constructor(
    env: IoEnv,
    keys: KeyReadWriter,
    managers: readonly WeightedManager[],
    onForeignRoot: (rootPem: string) => void,
  ) {
    this.#env = env
    this.#keys = keys
    this.#nodeId = certificateIdentity(keys.certificate).nodeId
    this.remotes = new Remotes(env, managers)
    this.#onForeignRoot = onForeignRoot
  }

  /**
   * Sends a call to the leader through any manager, trying the managers in turn until one responds.
   * @throws {SwarmError} the error in the response, or Unavailable if no manager responded.
   */
  call(
    name: string,
    args: unknown,
    { othersOnly = false, ...options }: Partial<CallOptions> & { readonly othersOnly?: boolean } = {},
  ): Promise<unknown> {
    return this.remotes.ask(
      async (address) => {
        const tls = clientTlsOptions(this.#keys.credentials)
        return (await callNode(this.#env, this.#reachable(address), name, args, { tls, ...options })).result
      },
      () => (othersOnly ? this.remotes.pick(this.#nodeId) : this.#pick()),
    )
  }

  /**
   * Requests a new certificate. Unlike other calls, this one trusts a known manager even if that manager's certificate
   * has expired.
   * @throws {SwarmError} the same errors as `call`.
   */
  async requestCertificate(csrPem: string): Promise<IssuedCertificate> {
    const own = this.own?.issue(csrPem)
    if (own !== undefined) return own
    const { credentials } = this.#keys
    const options: CallOptions = {
      timeoutMs: certificateTimeoutMs,
      tls: lenientTlsOptions(clientTlsOptions(credentials)),
      verify: (socket) => {
        if (socket.authorized) return
        const peer = peerIdentity(socket, { rootPem: credentials.rootPem, nowMs: this.#env.nowMs() })
        const isKnown = this.remotes.managers.some(({ nodeId }) => nodeId === peer?.nodeId)
        if (peer?.role !== 'manager' || !isKnown) throw new Error('this node does not know it as a manager')
      },
    }
    return readIssued(await this.call(certificateCall, { csrPem }, options))
  }

  /** Opens the connection for a session. @throws {Error} if the manager does not respond, or refuses. */
  async dialSession(timeoutMs: number): Promise<Connection> {
    const address = this.#pick()
    if (address === undefined) throw new Error('no manager is known')
    const addr = formatHostPort(address)
    try {
      const socket = await this.open(address, sessionPath, timeoutMs)
      this.remotes.succeeded(addr)
      // When the session ends, for any reason, mark this manager as failed so that the next session prefers another.
      socket.once('close', () => this.remotes.failed(addr))
      return webSocketConnection(socket)
    } catch (error) {
      this.remotes.failed(addr)
      // The root CA may have been rotated while this node was down.
      if (isForeignRoot(error)) this.#onForeignRoot(await askForRoot(this.#env, this.#reachable(address)))
      throw error
    }
  }

  /** Opens a WebSocket to one path of the given manager. */
  open(address: HostPort, path: string, timeoutMs: number): Promise<WebSocket> {
    const tls = clientTlsOptions(this.#keys.credentials)
    return openSocket(this.#env, this.#reachable(address), path, { tls, timeoutMs })
  }

  /**
   * Picks a manager. If this node runs one, it is preferred, because it knows the leader and is up when the node is.
   */
  #pick(): HostPort | undefined {
    const { own, remotes } = this
    return own === undefined ? remotes.pick(this.#nodeId) : remotes.pickOwnFirst(own.address, this.#nodeId)
  }

  /**
   * Returns the address to dial. If `address` is the one that this node advertises, returns its local address instead,
   * because a node cannot always reach itself at its advertised address.
   */
  #reachable(address: HostPort): HostPort {
    const { own } = this
    return formatHostPort(address) === own?.advertiseAddr() ? own.address : address
  }
}

/** OpenSSL's codes for a certificate from an unknown root. */
const foreignRootCodes: readonly string[] = [
  'SELF_SIGNED_CERT_IN_CHAIN',
  'UNABLE_TO_GET_ISSUER_CERT',
  'UNABLE_TO_GET_ISSUER_CERT_LOCALLY',
  'UNABLE_TO_VERIFY_LEAF_SIGNATURE',
  'CERT_SIGNATURE_FAILURE',
]

function isForeignRoot(error: unknown): boolean {
  return error instanceof Error && 'code' in error && foreignRootCodes.includes(String(error.code))
}
