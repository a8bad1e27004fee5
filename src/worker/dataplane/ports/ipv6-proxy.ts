import { open, rm } from 'node:fs/promises'
import { connect } from 'node:net'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { fileURLToPath } from 'node:url'
import { isListening, shortSocketPath, startDetached } from '../../../env/detached.js'
import type { Env } from '../../../env/env.js'
import { firstError } from '../apply/command-runner.js'
import type { Forwarding } from './sockets.js'

/** The proxy's script, which is in the same directory as this file in both the compiled and the bundled layout. */
const program = fileURLToPath(new URL('./ipv6-proxy-main.js', import.meta.url))
const controlSocket = 'ipv6-proxy.sock'
const timeoutMs = 2000

const formatForwarding = ({ protocol, address, port, to }: Forwarding) =>
  `${protocol}/${address}/${port}/${to.host}/${to.port}\n`

/** Starts and controls the IPv6 proxy process, which runs only while a port is published. Calls must not overlap. */
export class Ipv6Proxy {
  readonly #env: Env
  readonly #directory: string
  /** The last request, if all of it succeeded. Undefined at first, because an earlier skepd's proxy may still run. */
  #served: string | undefined

  /** @param directory the directory for the control socket. Only root may have access to it. */
  constructor(env: Env, directory: string) {
    this.#env = env
    this.#directory = directory
  }

  /**
   * Makes the proxy serve exactly these sockets. Never rejects, so that IPv4 keeps working.
   * @returns for each socket, the reason why the proxy cannot listen there, or an empty string.
   */
  async update(sockets: readonly Forwarding[]): Promise<readonly string[]> {
    const request = sockets.map(formatForwarding).join('')
    if (request === this.#served) return sockets.map(() => '')
    this.#served = undefined
    try {
      const problems = (await this.#send(request)).split('\n').slice(0, -1)
      if (problems.length !== sockets.length) throw new Error('it closed the connection')
      if (problems.every((problem) => problem === '')) this.#served = request
      return problems
    } catch (error) {
      this.#env.log.warn({ error: String(error) }, 'ports: cannot set up the IPv6 proxy; retrying')
      return sockets.map(() => `cannot set up the IPv6 proxy: ${firstError(error)}`)
    }
  }

  /** Returns true if the proxy has died. The next `update` then restarts it. Safe to call during an `update`. */
  async hasDied(): Promise<boolean> {
    if (!this.#served || (await isListening(join(this.#directory, controlSocket)))) return false
    this.#served = undefined
    return true
  }

  async #send(request: string): Promise<string> {
    try {
      return await this.#request(request)
    } catch (error) {
      const { code } = error as NodeJS.ErrnoException
      if (code !== 'ENOENT' && code !== 'ECONNREFUSED') throw error
    }
    if (request === '') return ''
    await rm(join(this.#directory, controlSocket), { force: true })
    await startDetached(this.#env, {
      name: 'ipv6-proxy',
      description: 'IPv6 proxy of Skep for published ports',
      args: [program, controlSocket],
      cwd: this.#directory,
    })
    this.#env.log.info({}, 'ports: started the IPv6 proxy')
    return this.#request(request)
  }

  async #request(request: string): Promise<string> {
    const directory = await open(this.#directory)
    try {
      const socket = connect(shortSocketPath(directory.fd, controlSocket))
      socket.setTimeout(timeoutMs, () => socket.destroy(new Error('it does not respond')))
      return await text(socket.end(`${request}end\n`))
    } finally {
      await directory.close()
    }
  }
}
