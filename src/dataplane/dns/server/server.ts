import { Socket as UdpSocket } from 'node:dgram'
import type { Server } from 'node:net'
import type { Env } from '../../../env/env.js'
import type { DnsConfig } from '../config.js'
import type { DnsTransport } from '../protocol.js'
import { DnsForwarder, type DialUpstream } from './forwarder.js'
import { serveTcp, serveUdp, type DnsHandler } from './listener.js'
import { errorResponse, maxTcpLength, rcode, readQuery, recordsResponse } from './messages.js'
import { resolve, type DnsClient } from './resolve.js'

/** Answers the queries of this node's containers. The socket on which a query arrives identifies the container. */
export class DnsServer {
  readonly #env: Env
  readonly #dial: DialUpstream
  /** Both by the path of the sandbox. */
  #clients: ReadonlyMap<string, DnsClient> = new Map()
  readonly #closers = new Map<string, readonly (() => void)[]>()

  constructor(env: Env, dial: DialUpstream) {
    this.#env = env
    this.#dial = dial
  }

  configure(config: DnsConfig): void {
    const byId = new Map(config.zones.map((zone) => [zone.networkId, zone]))
    this.#clients = new Map(
      config.sandboxes.map(({ path, taskId, links, networkIds }) => {
        const zones = networkIds.flatMap((id) => byId.get(id) ?? [])
        return [path, { zones, taskId, links, lacksZones: zones.length < networkIds.length }]
      }),
    )
  }

  /** Serves a listening socket of a sandbox until `close`. */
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
  }

  #handler(sandbox: string, transport: DnsTransport): DnsHandler {
    const forwarder = new DnsForwarder(this.#env, sandbox, this.#dial)
    return async (message) => {
      const query = readQuery(message)
      if (query === undefined || Buffer.isBuffer(query)) return query
      const resolution = resolve(this.#clients.get(sandbox) ?? { zones: [] }, query, this.#env)
      switch (resolution) {
        case 'unknown':
          return forwarder.forward(transport, query, message)
        case 'absent':
          return errorResponse(query, rcode.nameError)
        case 'unavailable':
          return errorResponse(query, rcode.serverFailure)
        default:
          return recordsResponse(query, resolution, transport === 'udp' ? query.udpSize : maxTcpLength)
      }
    }
  }
}
