import type { DnsChange } from './change.js'

/**
 * IPC messages between skepd, the privileged DNS helper process (the "monitor") and the unprivileged DNS server. They
 * are not versioned, because each skepd starts its own monitor.
 */

/** Node.js flags that keep the memory use of both DNS processes low, even under load. */
export const nodeFlags = ['--max-semi-space-size=1', '--v8-pool-size=1']

export type DnsTransport = 'udp' | 'tcp'

/**
 * A request from skepd to the privileged DNS process. `change` updates the configuration, which starts out empty.
 * `ping` checks that both the privileged process and the DNS server respond.
 */
export type MonitorRequest =
  | { readonly type: 'change'; readonly change: DnsChange }
  | { readonly type: 'ping' }

export interface MonitorStatus {
  /** For each container whose DNS server could not be set up, the error, keyed by network namespace path. */
  readonly problems: Readonly<Record<string, string>>
}

/** A request from the privileged DNS process to the DNS server. A `listen` request has the socket attached. */
export type DnsServerRequest =
  | MonitorRequest
  | { readonly type: 'listen' | 'close'; readonly sandbox: string }

/** The DNS server's request for a socket to an upstream server. The privileged monitor process picks the address. */
export interface DialRequest {
  readonly sandbox: string
  readonly transport: DnsTransport
  /** Index into the container's list of upstream DNS servers. */
  readonly index: number
}

/**
 * The privileged DNS process's response to a `DialRequest`. The requested socket is attached to this IPC message,
 * unless the upstream server is unreachable. A TCP socket arrives already connected.
 */
export interface DialResponse {
  readonly address: string
  readonly port: number
  /** True if this is the last upstream server in the list. */
  readonly isLast: boolean
  /**
   * True if the socket may be reused for all queries until the container's DNS configuration changes. This applies
   * only to UDP sockets to the engine's resolver, whose responses cannot be spoofed. Containers whose overlay networks
   * are all internal never reuse a socket.
   */
  readonly isReusable: boolean
}
