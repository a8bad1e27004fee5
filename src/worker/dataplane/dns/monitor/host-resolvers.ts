import { readFileSync } from 'node:fs'
import { isIP } from 'node:net'
import type { Env } from '../../../../env/env.js'

const checkEveryMs = 1000
/** Maximum number of `nameserver` lines to use. The C library's resolver has the same limit. */
const maxServers = 3
/** The server that the C library uses if `resolv.conf` lists none. */
const localServer = '127.0.0.1'

/**
 * Reads the host's DNS servers from the `nameserver` lines of `/etc/resolv.conf`. Loopback addresses work too, because
 * queries to these servers are sent from the host's namespace.
 */
export class HostResolvers {
  readonly #env: Env
  readonly #path: string
  #servers: readonly string[] = []
  #checkAtMs = Number.NEGATIVE_INFINITY

  constructor(env: Env, path: string) {
    this.#env = env
    this.#path = path
  }

  /** Returns the host's DNS servers. Rereads `resolv.conf` periodically, because DHCP clients and VPNs replace it. */
  current(): readonly string[] {
    const nowMs = this.#env.monotonicMs()
    if (nowMs >= this.#checkAtMs) {
      this.#checkAtMs = nowMs + checkEveryMs
      this.#servers = this.#read()
    }
    return this.#servers
  }

  #read(): readonly string[] {
    try {
      return parseResolvConf(readFileSync(this.#path, 'utf8'))
    } catch {
      // The file can be missing for a moment while a program replaces it.
      return this.#servers.length > 0 ? this.#servers : [localServer]
    }
  }
}

function parseResolvConf(text: string): readonly string[] {
  const servers = text
    .split('\n')
    .map((line) => /^\s*nameserver\s+(\S+)/.exec(line)?.[1] ?? '')
    .filter((address) => isIP(address) !== 0)
  return servers.length > 0 ? servers.slice(0, maxServers) : [localServer]
}
