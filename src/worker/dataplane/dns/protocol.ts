import type { DnsChange } from './change.js'

/**
 * Messages on the IPC channels between skepd, the monitor and the server. They need no version, because each skepd starts
 * its own monitor.
 */

/** Node.js flags that keep the memory use of the monitor and the server low, even under load. */
export const nodeFlags = ['--max-semi-space-size=1', '--v8-pool-size=1']

export type DnsTransport = 'udp' | 'tcp'

/**
 * A request from skepd to the monitor. The first `change` applies to an empty configuration. `ping` checks that both
 * processes respond.
 */
export type MonitorRequest =
  { readonly type: 'change'; readonly change: DnsChange } | { readonly type: 'ping' }

export interface MonitorStatus {
  /** The error for each sandbox that has no DNS server, by sandbox path. */
  readonly problems: Readonly<Record<string, string>>
}

/** A request from the monitor to the server. `listen` carries the socket. */
export type DnsServerRequest =
  MonitorRequest | { readonly type: 'listen' | 'close'; readonly sandbox: string }

/** The DNS server's request for a socket to an upstream server. The privileged monitor process picks the address. */
export interface DialRequest {
  readonly sandbox: string
  readonly transport: DnsTransport
  /** Position in the sandbox's list of upstream servers. */
  readonly index: number
}

/**
 * The monitor's response to a `DialRequest`. It carries the socket, unless the upstream server is unreachable. A TCP
 * socket is already connected.
 */
export interface DialResponse {
  readonly address: string
  readonly port: number
  /** True if this is the last upstream server in the list. */
  readonly isLast: boolean
  /**
   * True if the socket may be reused for all queries until the container's DNS configuration changes. This holds for
   * the engine's resolver, whose responses cannot be spoofed and which handles all names.
   */
  readonly isReusable: boolean
}
