// One Compose project under Skep or under Compose, with a visitor outside who measures its downtime.
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { request, type IncomingMessage } from 'node:http'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { setTimeout as wait } from 'node:timers/promises'
import { connectInside } from '../../../src/worker/dataplane/ports/namespace-sockets.js'
import type { CliResult } from '../clients/docker-cli.js'
import { runProgram, skep } from '../clients/skep-cli.js'
import type { TestCluster } from '../cluster/cluster.js'
import { eventually } from '../eventually.js'
import type { Host } from '../hosts/host.js'
import { condaProgram } from '../images/packages.js'

export type Tool = 'Skep' | 'Compose'
/** The `services` of a Compose file. Clients reach port 80 of `web`. The volumes `data` and `cache` exist. */
export type Services = Readonly<Record<string, object>>

const visitEveryMs = 100
const requestTimeoutMs = 2000
let nextPort = 8000

export class ShopProject {
  readonly tool: Tool
  readonly name: string
  /** The host that runs all containers. */
  readonly host: Host
  readonly #cluster: TestCluster
  readonly #port = nextPort++

  /** @param hostNumber where the containers run. Skep gets its commands on host 1. */
  constructor(cluster: TestCluster, tool: Tool, hostNumber: number) {
    this.#cluster = cluster
    this.tool = tool
    this.name = `shop${this.#port}`
    this.host = cluster.hosts.host(hostNumber)
  }

  /** Runs `skep deploy` or `docker compose up --wait`. */
  deploy(services: Services, timeoutSeconds = 240): Promise<CliResult> {
    const deploy = {
      placement: { constraints: [`node.hostname==${this.#cluster.node(this.host.number).name}`] },
    }
    const completed = Object.entries(services).map(([name, service]) => [
      name,
      {
        restart: 'unless-stopped',
        deploy,
        ...service,
        ...(name === 'web' && { ports: [`${this.#port}:80`] }),
      },
    ])
    writeFileSync(
      this.#file,
      JSON.stringify({ services: Object.fromEntries(completed), volumes: { data: {}, cache: {} } }),
    )
    if (this.tool === 'Compose') return this.#compose('up', '--wait', '--wait-timeout', `${timeoutSeconds}`)
    return skep(this.#cluster.node(1), [
      'deploy',
      '-c',
      this.#file,
      '--timeout',
      `${timeoutSeconds}s`,
      this.name,
    ])
  }

  /** Removes the containers, so that their crashes take no CPU from other projects. */
  async remove(): Promise<void> {
    if (this.tool === 'Compose') await this.#compose('down', '--timeout', '1')
    else await this.#cluster.node(1).docker.run(['stack', 'rm', this.name])
  }

  /** Returns the body of a successful response, or undefined. */
  async visit(path = '/'): Promise<string | undefined> {
    const namespace = `/proc/${this.#cluster.hosts.outside.initPid}/ns/net`
    const createConnection = () => connectInside(namespace, this.host.address, this.#port)
    try {
      const get = request({ createConnection, path, signal: AbortSignal.timeout(requestTimeoutMs) }).end()
      const [response] = (await once(get, 'response')) as [IncomingMessage]
      const body = await text(response)
      return response.statusCode === 200 ? body : undefined
    } catch {
      return undefined
    }
  }

  /** Waits until the site has given this answer without a break for `forMs`. Undefined stands for no answer. */
  async settlesOn(answer: string | undefined, forMs = 0): Promise<void> {
    let sinceMs = Infinity
    await eventually(`${answer ?? 'no answer'} under ${this.tool}`, async () => {
      const got = await this.visit()
      sinceMs = got === answer ? Math.min(sinceMs, performance.now()) : Infinity
      assert.equal(got, answer)
      return performance.now() - sinceMs >= forMs
    })
  }

  /** Visits the site again and again. @returns a function that ends this, and returns the seconds without service. */
  measureDowntime(): () => Promise<number> {
    const over = new AbortController()
    const total = (async () => {
      let downMs = 0
      while (!over.signal.aborted) {
        const startMs = performance.now()
        const answer = await this.visit()
        await wait(visitEveryMs)
        if (answer === undefined) downMs += performance.now() - startMs
      }
      return downMs / 1000
    })()
    return () => {
      over.abort()
      return total
    }
  }

  get #file(): string {
    return join(this.host.dir, `${this.name}.yaml`)
  }

  #compose(...args: readonly string[]): Promise<CliResult> {
    const env = { DOCKER_HOST: this.host.engineUrl ?? '', DOCKER_CONFIG: this.host.docker.config }
    return runProgram(
      condaProgram('docker-compose', '2.40'),
      ['-f', this.#file, '-p', this.name, ...args],
      env,
    )
  }
}
