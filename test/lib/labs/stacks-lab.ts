import assert from 'node:assert/strict'
import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { DaemonClient } from '../../../src/client/daemon-client.js'
import { findEndpoint } from '../../../src/client/endpoint.js'
import { mapLimit } from '../../../src/env/map-limit.js'
import { call } from '../../../src/routes/call.js'
import { runProgram } from '../clients/skep-cli.js'
import { skepPath } from '../cluster/programs.js'
import type { Skepd } from '../cluster/skepd.js'
import { eventually } from '../eventually.js'

const port = 18_000
const server = { image: 'app:1', deploy: { update_config: { monitor: '100ms' } } }
const project = {
  name: 'shop',
  services: {
    web: {
      ...server,
      environment: { RELEASE: '${RELEASE}' },
      ports: [`${port}:80`],
      depends_on: ['db', 'cache'],
    },
    worker: { ...server, depends_on: ['db'] },
    mailer: server,
    db: { ...server, volumes: ['data:/data'] },
    cache: server,
  },
  volumes: { data: {} },
}

export interface ProjectCommand {
  readonly name: string
  readonly line: string
  /** Whether the variable RELEASE gets a new value first. */
  readonly isRelease?: true
  /** Matches the error of a command that cannot succeed on a simulated engine. */
  readonly error?: RegExp
}

/** The commands on one project. In this order, they leave the project as they found it. */
export const projectCommands: readonly ProjectCommand[] = [
  { name: 'deploy, no change', line: 'deploy' },
  { name: 'deploy, one variable', line: 'deploy', isRelease: true },
  ...['ps', 'ps web', 'logs', 'logs web', 'status shop', 'history', 'explain web', 'port web 80'].map(
    toCommand,
  ),
  { name: 'exec', line: 'exec web true', error: /simulated/ },
  ...['run worker true', 'rollback', 'scale worker=2', 'restart', 'stop', 'start'].map(toCommand),
  { name: 'down', line: 'down --volumes --yes' },
  { name: 'first deployment', line: 'deploy' },
]

function toCommand(line: string): ProjectCommand {
  return { name: line, line }
}

/** The project `shop` in a swarm of simulated nodes, among any number of similar stacks. */
export class StacksLab {
  readonly #skepd: Skepd
  readonly #directory: string
  readonly #skep: readonly string[]
  #stacks = 1
  #release = 0

  private constructor(skepd: Skepd, skep: readonly string[]) {
    this.#skep = skep
    this.#skepd = skepd
    this.#directory = join(skepd.dir, 'shop')
  }

  /** Deploys the project on a manager. @param skep the command that starts the CLI. */
  static async deploy(skepd: Skepd, skep = [process.execPath, skepPath]): Promise<StacksLab> {
    const lab = new StacksLab(skepd, skep)
    mkdirSync(lab.#directory)
    writeFileSync(join(lab.#directory, 'compose.yaml'), JSON.stringify(project))
    await lab.run(toCommand('deploy'))
    return lab
  }

  /** Runs a command in the project's directory. @param host the daemon, or a proxy in front of it. */
  async run({ line, isRelease, error }: ProjectCommand, host = this.#skepd.host): Promise<void> {
    if (isRelease) this.#release++
    const args = ['-C', this.#directory, ...this.#skep, ...line.split(' ')]
    const { code, stderr } = await runProgram('env', args, { DOCKER_HOST: host, RELEASE: `${this.#release}` })
    if (error === undefined) assert.equal(code, 0, `skep ${line}: ${stderr}`)
    else assert.match(stderr, error)
  }

  /** Adds copies of the project until the swarm has `count` stacks, and waits until all have converged. */
  async growTo(count: number): Promise<void> {
    const api = new DaemonClient(findEndpoint({ DOCKER_HOST: this.#skepd.host }))
    const { deployments } = await call(api, 'GET /skep/v1/stacks/{id}/specs', { id: 'shop' })
    const template = JSON.stringify(deployments[0]?.stack)
    const numbers = Array.from({ length: count - this.#stacks }, (_, index) => this.#stacks + index)
    const copies = mapLimit(numbers, 4, async (number) => {
      const id = `other${number}`
      // As in Docker, the ingress network has addresses for only about a hundred services.
      const ports = number % 5 === 0 ? [{ TargetPort: 80, PublishedPort: port + number }] : []
      const text = template
        .replaceAll(/(?<=")shop(?=["_-])/g, id)
        .replace(/"Ports":\[.*?\]/, `"Ports":${JSON.stringify(ports)}`)
      await call(api, 'POST /skep/v1/stacks/{id}/specs', { id, json: JSON.parse(text) as never })
    })
    await Promise.all(copies)
    this.#stacks = count
    const hasConverged = async () => {
      const { stacks } = await call(api, 'GET /skep/v1/stacks')
      return stacks.every(({ state }) => state === 'converged')
    }
    await eventually('all stacks to converge', hasConverged)
  }
}
