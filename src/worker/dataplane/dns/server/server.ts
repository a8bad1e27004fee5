import { Socket as UdpSocket } from 'node:dgram'
import type { Server } from 'node:net'
import type { Env } from '../../../../env/env.js'
import { DnsState, type DnsChange } from '../change.js'
import type { DnsTransport } from '../protocol.js'
import { DnsForwarder, type DialUpstream } from './forwarder.js'
import { serveTcp, serveUdp, type DnsHandler } from './listener.js'
import { errorResponse, maxTcpLength, rcode, readQuery, recordsResponse } from './messages.js'
import { resolve, type DnsClient } from './resolve.js'

/** Answers the DNS queries of this node's containers. The socket on which a query arrives identifies the container. */
export class DnsServer {
  readonly #env: Env
  readonly #dial: DialUpstream
  readonly #state = new DnsState()
  /**
   * These three maps are keyed by the path of a container's network namespace. A `DnsClient` is built lazily, on the
   * container's first query after each configuration change.
   */
  readonly #clients = new Map<string, DnsClient>()
  readonly #forwarders = new Map<string, DnsForwarder>()
  readonly #closers = new Map<string, readonly (() => void)[]>()

  constructor(env: Env, dial: DialUpstream) {
    this.#env = env
    this.#dial = dial
  }

  change(change: DnsChange): void {
    this.#state.apply(change)
    this.#clients.clear()
    for (const { path } of change.sandboxes.put) this.#forwarders.get(path)?.forgetUpstream()
  }

  /** Answers DNS queries on a socket in a container's network namespace (`sandbox`), until `close` is called. */
  listen(sandbox: string, socket: UdpSocket | Server): void {
    const close =
      socket instanceof UdpSocket
        ? serveUdp(socket, this.#handler(sandbox, 'udp'))
        : serveTcp(this.#env, socket, this.#handler(sandbox, 'tcp'))
    this.#closers.set(sandbox, [...(this.#closers.get(sandbox) ?? []), close])
  }

  close(sandbox: string): void {
    for (const close of this.#closers.get(sandbox) ?? []) close()
    this.#closers.delete(sandbox)
    this.#forwarders.get(sandbox)?.close()
    this.#forwarders.delete(sandbox)
  }

  #clientOf(path: string): DnsClient {
    const known = this.#clients.get(path)
    if (known !== undefined) return known
    const { taskId, links, networkIds = [] } = this.#state.sandboxes.get(path) ?? {}
    const zones = networkIds.flatMap((id) => this.#state.zones.get(id) ?? [])
    const client = { zones, taskId, links, lacksZones: zones.length < networkIds.length }
    this.#clients.set(path, client)
    return client
  }

  #handler(sandbox: string, transport: DnsTransport): DnsHandler {
    const forwarder = new DnsForwarder(this.#env, sandbox, this.#dial)
    if (transport === 'udp') this.#forwarders.set(sandbox, forwarder)
    return (message, reply) => {
      const query = readQuery(message)
      if (query === undefined || Buffer.isBuffer(query)) {
        reply(query)
        return
      }
      const resolution = resolve(this.#clientOf(sandbox), query, this.#env)
      if (resolution === 'unknown') forwarder.forward(transport, query, message, reply)
      else if (resolution === 'absent') reply(errorResponse(query, rcode.nameError))
      else if (resolution === 'unavailable') reply(errorResponse(query, rcode.serverFailure))
      else reply(recordsResponse(query, resolution, transport === 'udp' ? query.udpSize : maxTcpLength))
    }
  }
}
