import assert from 'node:assert/strict'
import { join } from 'node:path'
import type { TaskResponse } from '../../../../src/routes/schema/types.js'
import { SiteBed, siteNeeds } from '../../https/site-bed.js'
import type { CliResult } from '../../../lib/clients/docker-cli.js'
import { eventually } from '../../../lib/eventually.js'
import type { Host } from '../../../lib/hosts/host.js'
import { Laptop } from '../../../lib/hosts/laptop.js'

export const labNeeds = [...siteNeeds, 'engine'] as const

/** One swarm for all promises: a manager with Docker 20.10, and workers with the current Docker and with Podman. */
export class Lab {
  readonly bed: SiteBed

  private constructor(bed: SiteBed) {
    this.bed = bed
  }

  static async create(): Promise<Lab> {
    return new Lab(await SiteBed.create('worker', undefined, { secondHasDisk: true }))
  }

  host(number: number): Host {
    return this.bed.swarm.hosts.host(number)
  }

  /** Returns a new folder that no host can see. The stack gets the folder's name. */
  project(name: string, files: Readonly<Record<string, string>> = {}): Project {
    const laptop = new Laptop(this.bed.swarm.hosts.outside, join('/run', name))
    for (const [path, content] of Object.entries(files)) laptop.write(path, content)
    return new Project(laptop, this.bed.swarm.skepd(this.bed.via).host)
  }

  /** Makes a GET request to the manager, which costs far less than a CLI does. */
  async get<T>(path: string): Promise<T> {
    const reply = await this.bed.swarm.skepd(this.bed.via).request('GET', path)
    assert.equal(reply.status, 200, reply.text)
    return reply.json() as T
  }

  /** Returns all tasks of a service, also those that have ended. */
  tasksOf(service: string): Promise<readonly TaskResponse[]> {
    return this.get(`/tasks?filters=${encodeURIComponent(JSON.stringify({ service: [service] }))}`)
  }

  /** Waits until a task of the service runs, and runs a shell script there. */
  async inTask(service: string, script: string): Promise<string> {
    const { Status } = await eventually(`a task of ${service}`, async () =>
      (await this.tasksOf(service)).find(
        (one) => one.DesiredState === 'running' && one.Status.State === 'running',
      ),
    )
    return (await this.bed.docker(`exec -i ${Status.ContainerStatus?.ContainerID} sh -e`, script)).trim()
  }

  /** Returns the numbers of the hosts whose engines run a container of the service. */
  async hostsOf(service: string): Promise<readonly number[]> {
    return (await this.bed.hostsOf(service)).map(({ number }) => number)
  }
}

/** A shell in a project's folder, whose `docker` and `skep` talk to the manager. */
class Project {
  readonly #laptop: Laptop
  readonly #dockerHost: string

  constructor(laptop: Laptop, dockerHost: string) {
    this.#laptop = laptop
    this.#dockerHost = dockerHost
  }

  run(line: string): Promise<CliResult> {
    return this.#laptop.run(`set -e; export DOCKER_HOST=${this.#dockerHost}; ${line}`)
  }

  /** @returns all output. @throws unless the line exits with `code`. */
  async expect(line: string, code = 0): Promise<string> {
    const result = await this.run(line)
    const output = result.stderr + result.stdout
    assert.equal(result.code, code, `${line} exited with ${result.code}:\n${output}`)
    return output
  }
}
