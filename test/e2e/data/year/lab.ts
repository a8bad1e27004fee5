import assert from 'node:assert/strict'
import { readFile } from 'node:fs/promises'
import { setTimeout as sleep } from 'node:timers/promises'
import { defaultResticImage } from '../../../../src/model/backups/backups.js'
import type { Argv } from '../../../../src/model/text/shell.js'
import { importAppImage } from '../../../lib/images/app-images.js'
import { Bucket, importRestic } from '../../../lib/servers/bucket.js'
import type { CliResult } from '../../../lib/clients/docker-cli.js'
import { waitTimeoutMs } from '../../../lib/eventually.js'
import { Hosts } from '../../../lib/hosts/hosts.js'
import { Laptop } from '../../../lib/hosts/laptop.js'
import { Registry } from '../../../lib/servers/registry.js'
import { parseEntries } from './ledger.js'
import { hostOptions, registryHost, Server, type Container } from '../../../lib/hosts/server.js'
import { cacheDirectory, images, schema, Stack, type Service } from './stack.js'

/** Where an administrator deploys from. A clone is in a new directory each time. */
export type Place = 'laptop' | 'clone' | Server

/** The parts of `skep status --format json` that the test reads. */
export interface Status {
  readonly converged: boolean
  readonly problems: readonly {
    readonly text: string
    readonly remedies: readonly { readonly text: string; readonly command?: Argv }[]
  }[]
}

/** Three managers, a registry, a laptop, and one stack for each way to deploy. */
export class Lab {
  readonly servers: readonly Server[]
  readonly stacks = [new Stack('shop', 'skep'), new Stack('wiki', 'docker')] as const
  readonly services = this.stacks.flatMap(({ services }) => services)
  /** The events, the commands, and the errors of containers. */
  readonly #journal: string[] = []
  readonly #hosts: Hosts
  readonly registry: Registry
  /** The problems with data that lasted, although all data was intact and reachable. */
  readonly needlessWaits: string[] = []
  #clones = 0
  #bucket: Bucket | undefined

  private constructor(hosts: Hosts, registry: Registry) {
    this.#hosts = hosts
    this.registry = registry
    this.servers = hosts.all.map((host) => new Server(host, (line) => this.#onOutput(host.number, line)))
  }

  static async create(): Promise<Lab> {
    const hosts = await Hosts.create((['docker-20', 'docker', 'docker-20'] as const).map(hostOptions))
    return new Lab(hosts, await Registry.start({ inNetwork: hosts.outside.wrap }, undefined, registryHost))
  }

  /** Forms the swarm, and deploys the stacks. */
  async install(): Promise<void> {
    await Promise.all(this.servers.map((server) => server.install()))
    await this.#hosts.outside.exec('mount', '-t', 'tmpfs', 'tmpfs', '/srv')
    const { host, docker } = this.manager
    await importAppImage(host.socketPath, 'postgres')
    for (const [name, image] of Object.entries(images)) {
      await host.docker.ok(`tag ${name} ${image}`)
      await host.docker.ok(`push ${image}`)
    }
    await docker.ok('swarm init --dispatcher-heartbeat 1s --task-history-limit 2')
    for (const server of this.servers.slice(1)) await this.join(server)
    // Docker's users create the directory of a bind mount on every node.
    await Promise.all(
      this.servers.map((server) => server.sh(`mkdir ${this.stacks[1].app.source} ${cacheDirectory}`)),
    )
    await Promise.all(this.stacks.map((stack) => this.deploy(stack)))
  }

  async labelForBackups(service: Service, mode: 'pause' | 'stop'): Promise<void> {
    await this.ensureBucket()
    service.labels = { ...service.labels, 'skep.backup': '@yearly', 'skep.backup.mode': mode }
    const flags = Object.entries(service.labels).map(([key, value]) => `--label-add ${key}=${value}`)
    await this.ok(`docker service update --detach ${flags.join(' ')} ${service.name}`)
  }

  /** Gives the swarm a target for backups, unless it has one. */
  async ensureBucket(): Promise<void> {
    if (this.#bucket !== undefined) return
    const bucket = (this.#bucket = new Bucket())
    await bucket.start(this.#hosts.outside)
    const [{ host }, image] = [this.manager, `${registryHost}/restic`]
    await importRestic(host.socketPath)
    for (const line of [`tag ${defaultResticImage} ${image}`, `push ${image}`]) await host.docker.ok(line)
    const flags = `--image ${image} --credentials /srv/aws.ini --key-file /srv/backup.key`
    await this.ok(`printf '${bucket.credentials}' >/srv/aws.ini && skep backup target ${bucket.url} ${flags}`)
  }

  async stop(): Promise<void> {
    await this.#bucket?.remove()
    await Promise.all(this.servers.map((server) => server.stop()))
    await this.registry.stop()
    await this.#hosts.stop()
  }

  /** A manager that no event has taken away. */
  get manager(): Server {
    return this.servers.find(({ isUp }) => isUp) ?? assert.fail('no server is up')
  }

  /** The server on which a service wrote its last entry. */
  findDataNode({ ledger }: Service): Server {
    return this.servers[(ledger.last?.host ?? 0) - 1] ?? assert.fail(`${ledger.name} has no entry`)
  }

  async join(server: Server): Promise<void> {
    const { docker, address } = this.manager
    const token = (await docker.ok('swarm join-token -q manager')).trim()
    await server.docker.ok(`swarm join --token ${token} ${address}`)
  }

  /** Runs a shell command in a stack's project directory, which has the current Compose file. */
  async run(line: string, stack: Stack = this.stacks[0], place: Place = 'laptop'): Promise<CliResult> {
    const shell =
      place instanceof Server
        ? new Laptop(place.host, `/srv/stacks/${stack.name}`)
        : new Laptop(this.#hosts.outside, place === 'clone' ? `/srv/ci/${++this.#clones}` : stack.directory)
    shell.manager = this.manager.address
    shell.write('compose.yaml', stack.composeFile())
    shell.write('schema.sql', schema)
    this.note(`${place instanceof Server ? place.name : place}$ ${line}`)
    const socket = place instanceof Server ? `export DOCKER_HOST=${place.skepd.host}; ` : ''
    const result = await shell.run(socket + line)
    this.note(`exit ${result.code}: ${line}\n${result.stdout}${result.stderr}`.trim())
    return result
  }

  /** Like `run`, for a command that must succeed. @returns its output. */
  async ok(line: string, stack?: Stack, place?: Place): Promise<string> {
    const { code, stdout, stderr } = await this.run(line, stack, place)
    assert.equal(code, 0, `${line} exited with ${code}:\n${stdout}${stderr}`)
    return stdout
  }

  deploy(stack: Stack, place?: Place): Promise<string> {
    return this.ok(stack.command, stack, place)
  }

  /** Undefined if the manager cannot tell, for example during an election. */
  async status(): Promise<Status | undefined> {
    const reply = await this.manager.skepd.request('GET', '/skep/v1/status')
    return reply.status === 200 ? (reply.json() as Status) : undefined
  }

  /** Waits until the managers show a node in a state such as `ready` or `down`. */
  untilNodeIs(state: string, { name }: Server): Promise<void> {
    return this.until(`${name} to be ${state}`, async () => {
      const reply = await this.manager.skepd.request('GET', '/nodes')
      if (reply.status !== 200) return false
      const nodes = reply.json() as { Description?: { Hostname: string }; Status: { State: string } }[]
      return nodes.some(({ Description, Status }) => Description?.Hostname === name && Status.State === state)
    })
  }

  /** Like `eventually`, but fails at once if `condition` throws, or if a ledger is wrong. */
  async until(what: string, condition: () => boolean | Promise<boolean>): Promise<void> {
    const deadlineMs = performance.now() + waitTimeoutMs
    for (;;) {
      const isDone = await condition()
      for (const { ledger } of this.services) ledger.check()
      if (isDone) return
      assert.ok(performance.now() < deadlineMs, `waited ${waitTimeoutMs} ms in vain for ${what}`)
      await sleep(150)
    }
  }

  /** The running containers of a service, as the engines list them. */
  async containersOf({ ledger }: Service): Promise<readonly (Container & { readonly server: Server })[]> {
    const lists = this.servers
      .filter(({ isUp }) => isUp)
      .map(async (server) => (await server.containers()).map((container) => ({ ...container, server })))
    return (await Promise.all(lists)).flat().filter(({ Labels }) => Labels['ledger'] === ledger.name)
  }

  /** Waits until each stack's cache runs on a server that is up, and is not `except`. */
  untilCachesRun(except?: Server): Promise<void> {
    return this.until('the caches to run', async () => {
      const servers = this.servers.filter((server) => server.isUp && server !== except)
      const containers = (await Promise.all(servers.map((server) => server.containers()))).flat()
      return this.stacks.every(({ tool }) => containers.some(({ Labels }) => Labels['cache'] === tool))
    })
  }

  untilStopped(service: Service): Promise<void> {
    return this.until(`${service.name} to stop`, async () => (await this.containersOf(service)).length === 0)
  }

  untilWrites({ ledger }: Service): Promise<void> {
    const { last } = ledger
    return this.until(`a new entry of ${ledger.name}`, () => ledger.last !== last)
  }

  /** Reads a ledger back from the host of its last entry. @throws unless it is whole. */
  async compare(service: Service): Promise<void> {
    const { host } = this.findDataNode(service)
    await service.ledger.compare(async () => {
      if (service.role !== 'db')
        return parseEntries(await readFile(host.path(`${service.directory}/ledger`), 'utf8'))
      const [container] = await this.containersOf(service)
      const query = "select n || ' ' || writer from ledger order by n"
      return parseEntries(await host.docker.ok(`exec -i ${container?.Id} psql -U postgres -At`, query))
    })
  }

  note(text: string): void {
    this.#journal.push(`${new Date().toISOString().slice(11, 23)} ${text}`)
  }

  /** Describes the swarm for the report of a failure. */
  async describe(): Promise<string> {
    const tail = (lines: readonly string[], count: number) => lines.slice(-count).join('\n')
    const journal = tail(this.#journal, 40)
    const taskFormat = '{{.Name}} {{.Node}} {{.DesiredState}} {{.CurrentState}} {{.Error}}'
    const commands = [
      'skep status',
      'docker node ls',
      'skep volume ls',
      `docker service ps --no-trunc --format '${taskFormat}' $(docker service ls -q)`,
    ]
    const shown =
      this.servers.some(({ isUp }) => isUp) && (await this.run(`exec 2>&1; ${commands.join('; ')}`)).stdout
    const logs = this.servers.flatMap(({ name, skepd, host }) => [
      `--- skepd on ${name}\n${tail(
        skepd
          .log()
          .split('\n')
          .filter((line) => line.startsWith('time=')),
        30,
      )}`,
      `--- engine on ${name}\n${tail(
        host
          .log()
          .split('\n')
          .filter((line) => /level=(error|fatal)/.test(line)),
        5,
      )}`,
    ])
    return [`--- journal\n${journal}`, `--- status\n${shown || 'no server is up'}`, ...logs].join('\n')
  }

  #onOutput(host: number, line: string): void {
    const [, name, n, writer = ''] = /: entry (\S+) (\d+) (\w+)$/.exec(line) ?? []
    const service = this.services.find(({ ledger }) => ledger.name === name)
    if (service !== undefined) service.ledger.acknowledge({ n: Number(n), writer, host })
    else if (/entry|ERROR|FATAL|PANIC|rror|can't|init process/.test(line))
      this.note(`host ${host}: ${line.replace(/^<\d+>.{16}/, '')}`)
  }
}
