import { execFile } from 'node:child_process'
import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { TestCluster } from '../cluster/cluster.js'
import { detachImageCommand, stopDiskCommand } from '../hosts/disk.js'
import { eventually } from '../eventually.js'
import type { Host, HostOptions } from '../hosts/host.js'
import { Hosts } from '../hosts/hosts.js'

/** Flags of `docker service create`. */
export const localFlags = '--no-resolve-image -l skep.image=local --stop-signal KILL --restart-delay 1s'

/** One host for each image store. */
export const imageStores = {
  classic: { engine: 'docker-20' },
  containerd: { engine: 'docker', args: ['--feature', 'containerd-snapshotter=true'] },
  podman: { engine: 'podman' },
} as const satisfies Record<string, HostOptions>

interface LabHost extends HostOptions {
  /** Gives the engine and skepd an ext4 file system of this size. A power loss then drops what is not flushed. */
  readonly diskMb?: number
  readonly inodes?: number
  /** Overrides the role that the other nodes get. */
  readonly role?: 'manager' | 'worker'
}

/** A swarm on real engines, without a registry. Node 1 is a manager. */
export class ImageLab {
  readonly hosts: Hosts
  readonly cluster: TestCluster
  readonly #options: readonly LabHost[]

  private constructor(hosts: Hosts, cluster: TestCluster, options: readonly LabHost[]) {
    this.hosts = hosts
    this.cluster = cluster
    this.#options = options
  }

  /** @param role the role of the other nodes. */
  static async start(options: readonly LabHost[], role: 'manager' | 'worker' = 'manager'): Promise<ImageLab> {
    const hosts = await Hosts.create(options)
    try {
      const dataRoots = []
      for (const host of hosts.all) {
        const { diskMb, inodes = 0, engine } = options[host.number - 1] ?? {}
        const directory = engineDirectory(host, engine)
        if (diskMb !== undefined) {
          // A disk this small would get blocks of 1 KiB. When those run out, SQLite dies of SIGBUS in its shared memory.
          await shell(
            `mkdir ${directory} && mkfs.ext4 -q -m0 -b 4096 -N ${inodes} ${host.dir}/disk ${diskMb}M`,
          )
          await host.exec('mount', '-o', 'loop', `${host.dir}/disk`, directory)
        }
        dataRoots.push(diskMb === undefined ? undefined : join(directory, 'skep'))
      }
      await hosts.startEngines()
      // A power loss must not damage the images that the engines have just imported.
      if (options.some(({ diskMb }) => diskMb !== undefined)) await shell('sync')
      const cluster = await TestCluster.start(hosts.all, [], { dataRoots })
      await cluster.init(1)
      for (const { number } of hosts.all.slice(1))
        await cluster.join(number, options[number - 1]?.role ?? role)
      return new ImageLab(hosts, cluster, options)
    } catch (error) {
      await hosts.stop()
      throw error
    }
  }

  async on(node: number, line: string): Promise<string> {
    return (await this.cluster.node(node).docker.ok(line)).trim()
  }

  /**
   * Builds `tag` from busybox, a file `/large` and a file `/version`.
   * @param large a shell command that prints the first file. Its layer comes from the build cache if possible.
   */
  async build(
    node: number,
    tag: string,
    version: string,
    { large = 'echo', flags = '' } = {},
  ): Promise<void> {
    const host = this.hosts.host(node)
    const directory = join(host.dir, 'context')
    mkdirSync(directory, { recursive: true })
    writeFileSync(join(directory, 'version'), version)
    const steps = [`RUN ${large} > /large && md5sum /large > /sum`, 'COPY version /', 'CMD ["sleep", "9999"]']
    writeFileSync(join(directory, 'Dockerfile'), ['FROM busybox', ...steps, ''].join('\n'))
    const docker = `DOCKER_BUILDKIT=0 docker -H unix://${host.socketPath}`
    await shell(`${docker} build -q --network host ${flags} -t ${tag} ${directory}`)
  }

  /** Waits until the node runs one task of the service, with this version and an intact large file. */
  async runs(node: number, service: string, version: string): Promise<void> {
    await eventually(`node ${node} to run ${version}`, async () => {
      const id = await this.on(node, `ps -q --filter label=com.docker.swarm.service.name=${service}`)
      if (!/^\w+$/.test(id) || (await this.on(node, `exec ${id} cat /version`)) !== version) return false
      return (await this.on(node, `exec ${id} md5sum -c /sum`)) === '/large: OK'
    })
  }

  async tags(node: number): Promise<readonly string[]> {
    const images = (await this.hosts.host(node).request('GET', '/images/json')).json()
    const tags = (images as { RepoTags: string[] | null }[]).flatMap(({ RepoTags }) => RepoTags ?? ['<none>'])
    return tags.map((tag) => tag.replace(/^(docker.io\/library|localhost)\//, '')).sort()
  }

  /** Returns the names in a directory below the node's `swarm/images`. */
  async stored(node: number, directory: 'blobs' | 'index' | 'unflushed'): Promise<readonly string[]> {
    const path = join(this.cluster.node(node).skepd.dataRoot, 'swarm/images', directory)
    const names = await this.hosts.host(node).exec('sh', '-c', `[ ! -d ${path} ] || ls -A ${path}`)
    return names.split('\n').filter((name) => name !== '')
  }

  /** Does what `docker system prune -af` does to containers and images. Podman refuses that command of Docker's CLI. */
  async prune(node: number): Promise<void> {
    const host = this.hosts.host(node)
    if (this.#options[node - 1]?.engine !== 'podman') await this.on(node, 'system prune -af')
    else
      for (const what of ['containers', 'images'])
        await host.request('POST', `/v4.0.0/libpod/${what}/prune?all=true`)
  }

  async receivedBytes(node: number): Promise<number> {
    return Number(await this.hosts.host(node).exec('cat', '/sys/class/net/eth0/statistics/rx_bytes'))
  }

  /** Returns a shell command for the host that stops its disk. */
  stopDiskCommand(node: number): string {
    return stopDiskCommand(this.#diskDirectory(node))
  }

  /**
   * Cuts the power of a host with its own disk, and starts it again.
   * @param beforeSkepd runs when the engine is back, and skepd is not.
   */
  async losePower(node: number, beforeSkepd?: () => Promise<void>): Promise<void> {
    const host = this.hosts.host(node)
    await host.exec(
      'sh',
      '-c',
      `! ls ${this.#diskDirectory(node)} >/dev/null || ${this.stopDiskCommand(node)}`,
    )
    await host.reboot()
    await shell(detachImageCommand(`${host.dir}/disk`))
    await host.exec('mount', '-o', 'loop', `${host.dir}/disk`, this.#diskDirectory(node))
    await host.startEngine()
    await beforeSkepd?.()
    await this.cluster.node(node).skepd.restart('SIGKILL')
  }

  async stop(): Promise<void> {
    await this.cluster.stop()
    await this.hosts.stop()
  }

  #diskDirectory(node: number): string {
    return engineDirectory(this.hosts.host(node), this.#options[node - 1]?.engine)
  }
}

const engineDirectory = ({ dir }: Host, engine: HostOptions['engine']) =>
  join(dir, engine === 'podman' ? 'root' : 'data')

async function shell(line: string): Promise<string> {
  return (await promisify(execFile)('bash', ['-o', 'pipefail', '-c', line])).stdout
}
