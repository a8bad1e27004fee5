import type { DnsChange } from './change.js'

/**
 * IPC messages between skepd, the privileged DNS helper process (the "monitor") and the unprivileged DNS server. They
 * are not versioned, because each skepd starts its own monitor.
 */

/** Node.js flags that keep the memory use of both DNS processes low, even under load. */
export const nodeFlags = ['--max-semi-space-size=1', '--v8-pool-size=1']

export type DnsTransport = 'udp' | 'tcp'

/**
 * A request from skepd to the privileged DNS process. The first `change` applies to an empty configuration. `ping`
 * checks that this process and the DNS server both respond.
 */
export type MonitorRequest =
  { readonly type: 'change'; readonly change: DnsChange } | { readonly type: 'ping' }

export interface MonitorStatus {
  /** The error for each sandbox that has no DNS server, by sandbox path. */
  readonly problems: Readonly<Record<string, string>>
}

/** A request from the privileged DNS process to the DNS server. `listen` also passes a socket. */
export type DnsServerRequest =
  MonitorRequest | { readonly type: 'listen' | 'close'; readonly sandbox: string }

/** The DNS server's request for a socket to an upstream server. The privileged monitor process picks the address. */
export interface DialRequest {
  readonly sandbox: string
  readonly transport: DnsTransport
  /** Index into the container's list of upstream DNS servers. */
  readonly index: number
}

/**
 * The privileged DNS process's response to a `DialRequest`. It passes the socket, unless the upstream server is
 * unreachable. A TCP socket is already connected.
 */
export interface DialResponse {
  readonly address: string
  readonly port: number
  /** True if this is the last upstream server in the list. */
  readonly isLast: boolean
  /**
   * True if the socket may be reused for all queries until the container's DNS configuration changes. This is the case
   * for the engine's embedded resolver, because it handles all names and its responses cannot be spoofed.
   */
  readonly isReusable: boolean
}
