import type { IncomingMessage } from 'node:http'
import { isIP } from 'node:net'
import type { Duplex } from 'node:stream'
import { getSocket } from '../../env/paced-socket.js'
import { SwarmError } from '../../model/errors.js'

/** The host names that clients may use for this daemon, and the web sites that may call it. */
export interface BrowserRules {
  /** Names of this host. */
  readonly hosts: readonly string[]
  /** True if the server's certificate is valid for this host name. */
  readonly isCertified: (host: string) => boolean
  /**
   * Whether to also accept private host names: those without a dot, `*.internal` and `*.local`. True if the server
   * listens on a non-loopback address.
   */
  readonly acceptsPrivateNames: boolean
  /** Web sites that may call the API, such as `https://portainer.example.com`. */
  readonly origins: readonly string[]
}

/**
 * Fixed `Host` values that Docker clients send. Over ssh, the CLI sends `docker.example.com` (or `docker` before
 * version 24). Containers in Docker Desktop reach their host as `host.docker.internal`.
 */
const namesOfClients = ['docker.example.com', 'docker', 'host.docker.internal']
const safeMethods = ['GET', 'HEAD', 'OPTIONS']

/**
 * Prevents web pages from using the API through a visitor's browser. Other clients are not affected, because only
 * browsers send `Origin` and `Sec-Fetch-Site`.
 *
 * It also checks the `Host` header: an attacker's domain can resolve to 127.0.0.1 (DNS rebinding), and the browser then
 * treats the API as part of the attacker's site. Behaviour: Go net/http.CrossOriginProtection.
 */
export class BrowserPolicy {
  readonly #rules: BrowserRules
  readonly #trusted = new WeakSet<Duplex>()

  constructor(rules: BrowserRules) {
    this.#rules = rules
  }

  /** Exempts a connection from all checks. Used for unix sockets, which browsers cannot open. */
  trust(socket: Duplex): void {
    this.#trusted.add(socket)
  }

  /**
   * Rejects a request that has an unknown `Host`, or that is a write from a web page on another site.
   * @param isUpgrade true for a connection upgrade. It is checked like a write even if it is a GET, because browsers
   * let any page open a WebSocket to another site.
   * @throws {SwarmError} PermissionDenied. The message names the flag that allows the request.
   */
  check(request: IncomingMessage, isUpgrade: boolean): void {
    if (this.#trusted.has(getSocket(request))) return
    const { method = '', headers } = request
    const host = headers.host?.toLowerCase() ?? ''
    const name = host
      .replace(/:\d*$/, '')
      .replace(/^\[(.*)\]$/, '$1')
      .replace(/\.$/, '')
    if (!this.#isKnownHost(name)) {
      throw new SwarmError(
        'PermissionDenied',
        `${name} is not a known name of this host: to allow it, start skepd with --allowed-host ${name}`,
      )
    }
    if (safeMethods.includes(method) && !isUpgrade) return
    const { origin, 'sec-fetch-site': site } = headers
    if (this.#mayWrite(host, origin?.toLowerCase(), site)) return
    const remedy = origin === undefined ? '' : `: to allow it, start skepd with --allowed-origin ${origin}`
    throw new SwarmError(
      'PermissionDenied',
      `web pages of ${origin ?? 'other sites'} may not use this API${remedy}`,
    )
  }

  #isKnownHost(name: string): boolean {
    const { hosts, isCertified, acceptsPrivateNames } = this.#rules
    return (
      // A request without `Host` is safe, because browsers always send that header.
      name === '' ||
      isIP(name) !== 0 ||
      /^(.+\.)?localhost$/.test(name) ||
      namesOfClients.includes(name) ||
      hosts.includes(name) ||
      isCertified(name) ||
      (acceptsPrivateNames && /^[^.]+$|\.(internal|local)$/.test(name))
    )
  }

  #mayWrite(host: string, origin: string | undefined, site: string | string[] | undefined): boolean {
    if (origin !== undefined && this.#rules.origins.includes(origin)) return true
    if (site !== undefined) return site === 'same-origin' || site === 'none'
    // Ignores the scheme, because a proxy may terminate TLS.
    return origin === undefined || origin.replace(/^[^/]*\/\//, '') === host
  }
}

/** Security headers: the page loads nothing from other origins, and other sites cannot frame it. */
export const pageHeaders = {
  'Content-Security-Policy': "default-src 'self'; frame-ancestors 'none'",
  'X-Content-Type-Options': 'nosniff',
  'Cross-Origin-Resource-Policy': 'same-origin',
  'Referrer-Policy': 'no-referrer',
}
