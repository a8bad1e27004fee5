import { mkdirSync, writeFileSync } from 'node:fs'
import { dirname } from 'node:path'
import { importArchive } from '../../../lib/images/busybox.js'
import { TestCluster } from '../../../lib/cluster/cluster.js'
import type { Host } from '../../../lib/hosts/host.js'
import { Hosts } from '../../../lib/hosts/hosts.js'
import { ImageRoot } from '../../../lib/images/image.js'
import { condaProgram } from '../../../lib/images/packages.js'
import { skepPath } from '../../../lib/cluster/programs.js'
import { Shell } from '../shell.js'

/** Each host has its own, on a disk: Skep does not check the files of a tmpfs. */
const projects = '/srv'
const server = 'CMD ["httpd", "-f", "-h", "/etc"]'
const images: Readonly<Record<string, readonly string[]>> = {
  app: [server],
  stateful: [server, 'VOLUME /data'],
  wrapped: ['ENTRYPOINT ["env", "WRAPPED=yes"]', 'CMD ["sleep", "1d"]'],
}

/**
 * `get NAME` prints the host name of the container that responds at NAME, or `nothing`. `listens NAME PORT` starts such
 * a server at the address of NAME, and fails if the container does not have that address.
 */
const functions = [
  'get() { busybox timeout 5 busybox wget -Y off -qO- "http://$1/hostname" || echo nothing; }',
  'listens() { busybox httpd -h /etc -p "$(ping -c1 -W1 $1 | grep -Eom1 "[0-9.]{7,}" | head -n1):$2"; }',
].join('; ')

/** Describes one of the two ways to run Compose projects: Docker Compose or Skep. */
interface Way {
  readonly name: string
  /** The first host has the project's directory and the user's shell. */
  readonly hosts: readonly [Host, ...Host[]]
  readonly dockerHost: string
  readonly up: string
  readonly down: (project: string) => string
  /** Labels that select the containers of a service. */
  readonly labels: (project: string, service: string) => readonly string[]
}

/** Runs projects with Docker Compose, or with Skep. */
class ProjectRunner {
  readonly name: string
  readonly #way: Way
  readonly #outside: Shell

  constructor(way: Way, outside: Shell) {
    this.name = way.name
    this.#way = way
    this.#outside = outside
  }

  /** Writes files into the project's directory, which no other host can see, and starts or updates the project. */
  async up(project: string, files: Readonly<Record<string, string>>): Promise<void> {
    for (const [name, text] of Object.entries(files)) {
      const path = this.#way.hosts[0].path(`${projects}/${project}/${name}`)
      mkdirSync(dirname(path), { recursive: true })
      writeFileSync(path, text)
    }
    await this.#run(project, this.#way.up)
  }

  async down(project: string): Promise<void> {
    await this.#run(project, this.#way.down(project))
  }

  /** Runs a script in a service's container, on the user's `host`, or `outside`. `$HOST` is that host's address. */
  async observe(project: string, where: string, script: string): Promise<string> {
    const [host] = this.#way.hosts
    const line = `${functions}; HOST=${host.address}; ${script}`
    if (where === 'outside') return this.#outside.run(line)
    if (where === 'host')
      return (await host.exec('env', `DOCKER_HOST=${this.#way.dockerHost}`, 'sh', '-ec', line)).trim()
    const filters = encodeURIComponent(JSON.stringify({ label: this.#way.labels(project, where) }))
    for (const one of this.#way.hosts) {
      const { text } = await one.request('GET', `/containers/json?filters=${filters}`)
      const [container] = JSON.parse(text) as { Id: string }[]
      if (container !== undefined) return Shell.inContainer(one, container.Id).run(line)
    }
    throw new Error(`${where} has no container`)
  }

  #run(project: string, command: string): Promise<string> {
    const { hosts, dockerHost } = this.#way
    const variables = [
      `DOCKER_HOST=${dockerHost}`,
      `DOCKER_CONFIG=${hosts[0].docker.config}`,
      'DOCKER_BUILDKIT=0',
    ]
    return hosts[0].exec('env', ...variables, 'sh', '-ec', `cd ${projects}/${project}; ${command} >&2`)
  }
}

/** Three hosts with Skep, and a fourth with Docker Compose. */
export class DifferentialLab {
  runners: readonly ProjectRunner[] = []
  #hosts: Hosts | undefined
  #cluster: TestCluster | undefined

  async start(): Promise<void> {
    const hosts = await Hosts.create(Array.from({ length: 4 }, () => ({ engine: 'docker' })))
    this.#hosts = hosts
    for (const host of hosts.all)
      await host.exec('sh', '-ec', `mkdir ${host.dir}/srv; mount --bind ${host.dir}/srv ${projects}`)
    await hosts.startEngines()
    const archive = new ImageRoot().pack()
    for (const { socketPath } of hosts.all) {
      for (const [name, instructions] of Object.entries(images))
        await importArchive(socketPath, archive, `${name}:latest`, [...instructions, 'STOPSIGNAL SIGKILL'])
    }
    const sites = [hosts.host(1), hosts.host(2), hosts.host(3)] as const
    const cluster = await TestCluster.start(sites)
    this.#cluster = cluster
    await cluster.form()

    const compose = condaProgram('docker-compose', '2.40')
    const ways: readonly Way[] = [
      {
        name: 'Compose',
        hosts: [hosts.host(4)],
        dockerHost: `unix://${hosts.host(4).socketPath}`,
        up: `${compose} up --detach`,
        down: () => `${compose} down`,
        labels: (project, service) => [
          `com.docker.compose.project=${project}`,
          `com.docker.compose.service=${service}`,
        ],
      },
      {
        name: 'Skep',
        hosts: sites,
        dockerHost: cluster.node(1).skepd.host,
        up: `${process.execPath} ${skepPath} deploy --timeout 4m`,
        down: (project) => `docker stack rm ${project}`,
        labels: (project, service) => [
          `com.docker.swarm.service.name=${project}_${service.replaceAll('.', '-')}`,
        ],
      },
    ]
    this.runners = ways.map((way) => new ProjectRunner(way, Shell.on(hosts.outside)))
  }

  async stop(): Promise<void> {
    await this.#cluster?.stop()
    await this.#hosts?.stop()
  }
}
