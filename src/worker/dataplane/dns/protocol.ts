import type { DnsChange } from './change.js'

/**
 * Messages on the IPC channels between skepd, the monitor and the server. They need no version, because each skepd starts
 * its own monitor.
 */

/** Keeps both processes small, also under load. */
export const nodeFlags = ['--max-semi-space-size=1', '--v8-pool-size=1']

export type DnsTransport = 'udp' | 'tcp'

/** From skepd. The first `change` starts from an empty configuration. `ping` shows that both processes respond. */
export type MonitorRequest =
  { readonly type: 'change'; readonly change: DnsChange } | { readonly type: 'ping' }

export interface MonitorStatus {
  /** Why a sandbox has no DNS server, by its path. */
  readonly problems: Readonly<Record<string, string>>
}

/** From the monitor. `listen` comes with the socket. */
export type DnsServerRequest =
  MonitorRequest | { readonly type: 'listen' | 'close'; readonly sandbox: string }

/** From the server: asks for a socket to an upstream server. The monitor chooses the address. */
export interface DialRequest {
  readonly sandbox: string
  readonly transport: DnsTransport
  /** Position in the sandbox's list of upstream servers. */
  readonly index: number
}

/** Comes with the socket, unless the upstream server is unreachable. A TCP socket is connected. */
export interface DialResponse {
  readonly address: string
  readonly port: number
  /** The list has no further server. */
  readonly isLast: boolean
  /** The socket may carry all queries until the sandbox changes: nobody can forge responses to it, and its server takes all names. */
  readonly isReusable: boolean
}
