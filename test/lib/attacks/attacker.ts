import { mkdtempSync, rmSync } from 'node:fs'
import { connect, type Socket } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { connect as connectTls } from 'node:tls'
import type { WebSocket } from 'ws'
import { clientTlsOptions, type NodeCredentials } from '../../../src/ca/index.js'
import type { HostPort } from '../../../src/node/cluster-port/addresses.js'
import { joinCluster, type JoinTarget } from '../../../src/node/membership/certificates.js'
import { openSocket } from '../../../src/node/cluster-port/open-socket.js'
import { SwarmDirectory } from '../../../src/node/membership/state-file.js'
import { realEnv } from '../cluster/real-env.js'
import { callBytes, callPreface } from '../fakes/calls.js'

/** Joins a node to the swarm, and returns its credentials for an attacker to use. */
export async function stolenCredentials(target: JoinTarget): Promise<NodeCredentials> {
  const root = mkdtempSync(join(tmpdir(), 'skep-stolen-'))
  try {
    const directory = new SwarmDirectory(realEnv.files, root)
    directory.create()
    return (await joinCluster(realEnv, directory, target, new AbortController().signal)).keys.credentials
  } finally {
    rmSync(root, { recursive: true, force: true })
  }
}

/** A hostile client of a manager's cluster port. It counts the connections that it holds open. */
export class Attacker {
  readonly #address: HostPort
  readonly #credentials: NodeCredentials | undefined
  readonly #held = new Set<{ destroy(): void }>()

  /** @param credentials if absent, the attacker has no certificate. */
  constructor(address: HostPort, credentials?: NodeCredentials) {
    this.#address = address
    this.#credentials = credentials
  }

  /** The number of the attacker's connections that the manager has not closed. */
  get held(): number {
    return this.#held.size
  }

  /** Connects without TLS, sends `text`, and keeps the connection open. */
  hold(text = ''): Socket {
    return this.#keep(connect(this.#address), text)
  }

  /** Connects with TLS, sends `text`, and keeps the connection open. */
  holdTls(text: string | Buffer = ''): Socket {
    return this.#keep(connectTls({ ...this.#address, ...this.#tls }), text)
  }

  /** Makes a call with an arbitrary request, and hangs up when the manager replies. */
  async call(name: string, request: string | Buffer): Promise<void> {
    const socket = this.holdTls(Buffer.concat([callPreface(), callBytes(name, request)]))
    await closed(socket.once('data', () => socket.destroy()))
  }

  /** Opens a WebSocket. Returns undefined if the manager refuses it. */
  async open(path: string): Promise<WebSocket | undefined> {
    try {
      const socket = await openSocket(realEnv, this.#address, path, { tls: this.#tls, timeoutMs: 20_000 })
      const held = { destroy: () => socket.terminate() }
      this.#held.add(held)
      socket.on('error', () => undefined).once('close', () => this.#held.delete(held))
      return socket
    } catch {
      return undefined
    }
  }

  release(): void {
    for (const held of this.#held) held.destroy()
  }

  get #tls() {
    return { ...(this.#credentials && clientTlsOptions(this.#credentials)), rejectUnauthorized: false }
  }

  #keep(socket: Socket, text: string | Buffer): Socket {
    this.#held.add(socket)
    socket.on('error', () => undefined).once('close', () => this.#held.delete(socket))
    if (text !== '') socket.write(text)
    return socket
  }
}

/** Resolves when the connection has closed, for any reason. */
export function closed(socket: WebSocket | Socket): Promise<void> {
  return new Promise((resolve) => (socket as Socket).once('close', () => resolve()))
}
