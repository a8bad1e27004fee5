import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { text } from 'node:stream/consumers'
import { TestCluster, type Site } from '../cluster/cluster.js'
import type { CliResult } from '../clients/docker-cli.js'
import type { Hosts } from './hosts.js'
import type { Machine } from './machine.js'
import { skepPath } from '../cluster/programs.js'
import { withoutSwarmName } from '../clients/skep-cli.js'

/** Makes each host a manager whose API listens on port 2375. */
export async function managersOn(hosts: Hosts, sites: readonly Site[] = hosts.all): Promise<TestCluster> {
  const cluster = await TestCluster.start(
    hosts.all.length,
    ['--host', 'tcp://0.0.0.0:2375', '--allow-insecure-tcp'],
    {
      sites,
      engines: hosts.all.map(({ socketPath }) => `unix://${socketPath}`),
    },
  )
  await cluster.init()
  for (const { number } of hosts.all.slice(1)) await cluster.join(number, 'manager')
  return cluster
}

/** A project folder that only one machine has, and a shell there with `skep` and `docker`. */
export class Laptop {
  readonly folder: string
  /** The address of the manager in DOCKER_HOST. */
  manager = '10.201.0.1'
  readonly #machine: Pick<Machine, 'path' | 'wrap'>

  /** @param folder the project folder. The default is below `/run`, which is private to each machine. */
  constructor(machine: Pick<Machine, 'path' | 'wrap'>, folder = '/run/project') {
    this.folder = folder
    this.#machine = machine
    mkdirSync(machine.path(this.folder), { recursive: true })
  }

  write(name: string, content: string, mode = 0o644): void {
    const path = this.#machine.path(join(this.folder, name))
    mkdirSync(dirname(path), { recursive: true })
    writeFileSync(path, content, { mode })
  }

  /** Runs a shell command in the project folder, and returns its result even if it fails. */
  async run(line: string): Promise<CliResult> {
    const script = `skep() { '${process.execPath}' '${skepPath}' "$@"; }; cd ${this.folder} && ${line}`
    const env = {
      PATH: process.env['PATH'],
      DOCKER_HOST: `tcp://${this.manager}:2375`,
      DOCKER_CONFIG: '/run/docker-config',
    }
    const child = spawn(...this.#machine.wrap('sh', '-c', script), { env, stdio: ['ignore', 'pipe', 'pipe'] })
    const [stdout, stderr] = await Promise.all([text(child.stdout), text(child.stderr), once(child, 'close')])
    return { code: child.exitCode, stdout, stderr: withoutSwarmName(stderr) }
  }

  /** @returns standard output. @throws with all output unless the command exits with 0. */
  async ok(line: string): Promise<string> {
    const { code, stdout, stderr } = await this.run(line)
    if (code !== 0) throw new Error(`${line} exited with ${code}:\n${stderr}${stdout}`)
    return stdout
  }
}
