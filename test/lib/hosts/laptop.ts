import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { text } from 'node:stream/consumers'
import { TestCluster, type Site } from '../cluster/cluster.js'
import type { CliResult } from '../clients/docker-cli.js'
import type { Machine } from './machine.js'
import { skepPath, startVariables } from '../cluster/programs.js'
import { withoutSwarmName } from '../clients/skep-cli.js'

/** The flags of a skepd that a `Laptop` can reach. */
export const laptopFlags = ['--host', 'tcp://0.0.0.0:2375', '--allow-insecure-tcp']

/** Makes each host a manager that a `Laptop` can reach. */
export async function managersOn(hosts: readonly Site[]): Promise<TestCluster> {
  const cluster = await TestCluster.start(hosts, laptopFlags)
  await cluster.form(hosts.length)
  return cluster
}

/** A project directory that only one machine has, and a shell there with `skep` and `docker`. */
export class Laptop {
  readonly directory: string
  /** The address of the manager in DOCKER_HOST. */
  manager = '10.201.0.1'
  /** The program that `skep` runs. */
  program = skepPath
  readonly #machine: Pick<Machine, 'path' | 'wrap'>

  /** @param directory the project directory. The default is below `/run`, which is private to each machine. */
  constructor(machine: Pick<Machine, 'path' | 'wrap'>, directory = '/run/project') {
    this.directory = directory
    this.#machine = machine
    mkdirSync(machine.path(this.directory), { recursive: true })
  }

  write(name: string, content: string, mode = 0o644): void {
    const path = this.#machine.path(join(this.directory, name))
    mkdirSync(dirname(path), { recursive: true })
    writeFileSync(path, content, { mode })
  }

  /** Runs a shell command in the project directory, and returns its result even if it fails. */
  async run(line: string): Promise<CliResult> {
    const script = `skep() { '${process.execPath}' '${this.program}' "$@"; }; cd ${this.directory} && ${line}`
    const env = {
      ...startVariables,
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
