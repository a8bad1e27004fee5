import { open, rm } from 'node:fs/promises'
import { connect } from 'node:net'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { fileURLToPath } from 'node:url'
import { isListening, pathThrough, startDetached } from '../../../env/detached.js'
import type { Env } from '../../../env/env.js'
import { isIpv6 } from '../addresses.js'
import { firstError } from '../apply/programs.js'
import type { ProxyCandidate } from '../plan/mesh.js'
import type { ProxiedPort } from '../plan/desired.js'

/** The proxy's script, which is in the same folder as this file in both the compiled and the bundled layout. */
const program = fileURLToPath(new URL('./ipv6-proxy-main.js', import.meta.url))
const controlSocket = 'ipv6-proxy.sock'
const timeoutMs = 2000

const keyOf = ({ protocol, address, port, proxyPort }: ProxiedPort) =>
  `${protocol} ${address} ${port} ${proxyPort}`

/** Starts and controls the IPv6 proxy process, which runs only while a container needs it. Calls must not overlap. */
export class Ipv6Proxy {
  readonly #env: Env
  readonly #folder: string
  /** The ports that the proxy serves. Undefined at first, because an earlier skepd's proxy may still run. */
  #proxied: readonly ProxiedPort[] | undefined
  #problem: string | undefined

  /** @param folder the folder for the control socket. Only root may have access to it. */
  constructor(env: Env, folder: string) {
    this.#env = env
    this.#folder = folder
  }

  /** The error of the last `update`, if it failed. */
  get problem(): string | undefined {
    return this.#problem
  }

  /**
   * Makes the proxy serve exactly these ports, and restarts it if it has died. A failure sets `problem` instead of
   * throwing, so that other traffic keeps working.
   */
  async update(containers: readonly ProxyCandidate[]): Promise<readonly ProxiedPort[]> {
    const targets = new Map(
      containers.flatMap(({ gatewayEndpoint: { addresses }, ports }) =>
        ports.map(
          ({ protocol, port }) =>
            [
              `${protocol}/${addresses[0]}/${port}`,
              { protocol, port, address: addresses.find(isIpv6) ?? '' },
            ] as const,
        ),
      ),
    )
    if (targets.size === 0 && this.#proxied?.length === 0 && this.#problem === undefined) return []
    try {
      const ports = await this.#setTargets([...targets.keys()])
      // Keep the same object for each unchanged port, because its nftables rules are cached by object identity.
      const known = new Map(this.#proxied?.map((one) => [keyOf(one), one]))
      this.#proxied = [...targets.values()]
        .map((target, at) => ({ ...target, proxyPort: Number(ports[at]) }))
        .map((one) => known.get(keyOf(one)) ?? one)
      this.#problem = undefined
    } catch (error) {
      this.#problem = `cannot set up the IPv6 proxy: ${firstError(error)}`
      this.#env.log.warn({ error: String(error) }, 'ports: cannot set up the IPv6 proxy; retrying')
    }
    return this.#proxied ?? []
  }

  /**
   * Returns false if the last `update` failed or the proxy has died, in which case the caller should run `update`
   * again. Safe to call while an `update` is running.
   */
  async isIntact(): Promise<boolean> {
    if (this.#problem !== undefined) return false
    return (this.#proxied?.length ?? 0) === 0 || isListening(join(this.#folder, controlSocket))
  }

  async #setTargets(targets: readonly string[]): Promise<readonly string[]> {
    try {
      return await this.#request(targets)
    } catch (error) {
      const { code } = error as NodeJS.ErrnoException
      if (code !== 'ENOENT' && code !== 'ECONNREFUSED') throw error
    }
    this.#proxied = []
    if (targets.length === 0) return []
    await rm(join(this.#folder, controlSocket), { force: true })
    await startDetached(this.#env, {
      name: 'ipv6-proxy',
      description: 'IPv6 proxy of Skep for published ports',
      args: [program, controlSocket],
      cwd: this.#folder,
    })
    this.#env.log.info({ targets }, 'ports: started the IPv6 proxy for containers that listen only for IPv4')
    return this.#request(targets)
  }

  async #request(targets: readonly string[]): Promise<readonly string[]> {
    const folder = await open(this.#folder)
    try {
      const socket = connect(pathThrough(folder.fd, controlSocket))
      socket.setTimeout(timeoutMs, () => socket.destroy(new Error('it does not respond')))
      const response = await text(socket.end(`${targets.join(' ')}\n`))
      if (targets.length === 0) return []
      const ports = response.split(' ')
      if (ports.length === targets.length && ports.every((port) => /^\d+$/.test(port))) return ports
      throw new Error(response || 'it closed the connection')
    } finally {
      await folder.close()
    }
  }
}
