import { readFileSync } from 'node:fs'
import { isIP } from 'node:net'
import type { Env } from '../../../../env/env.js'

const checkEveryMs = 1000
/** As many as the C library uses. */
const maxServers = 3
/** Where the C library asks if the file names no server. */
const localServer = '127.0.0.1'

/**
 * The DNS servers of this host: the lines `nameserver` of `/etc/resolv.conf`. Servers on the loopback device are used
 * too, because we ask from the host's own namespace.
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

  /** Reads the file again if a second has passed: DHCP clients and VPNs replace it. */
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
