import { execFile } from 'node:child_process'
import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { TestCluster } from './cluster.js'
import { eventually } from './eventually.js'
import { Hosts } from './hosts.js'

/** Flags of `docker service create`. */
export const localFlags = '--no-resolve-image -l skep.image=local --stop-signal KILL --restart-delay 1s'

/** Three managers on real engines, without a registry. */
export class ImageLab {
  readonly hosts: Hosts
  readonly cluster: TestCluster

  private constructor(hosts: Hosts, cluster: TestCluster) {
    this.hosts = hosts
    this.cluster = cluster
  }

  static async start(options: Parameters<typeof Hosts.create>[0]): Promise<ImageLab> {
    const hosts = await Hosts.create(options)
    try {
      await hosts.startEngines()
      const engines = hosts.all.map(({ socketPath }) => `unix://${socketPath}`)
      const cluster = await TestCluster.start(3, [], { sites: hosts.all, engines })
      await cluster.init(1)
      for (const number of [2, 3]) await cluster.join(number, 'manager')
      return new ImageLab(hosts, cluster)
    } catch (error) {
      await hosts.stop()
      throw error
    }
  }

  async on(node: number, line: string): Promise<string> {
    return (await this.cluster.node(node).docker.ok(line)).trim()
  }

  /** Builds `tag` from busybox and a file `/version`, which the shell command `content` prints. */
  async build(node: number, tag: string, content: string, flags = ''): Promise<void> {
    const host = this.hosts.host(node)
    const folder = join(host.dir, 'context')
    mkdirSync(folder, { recursive: true })
    await shell(`${content} > ${folder}/version`)
    // Copy the file twice to create two identical layers, which image archives store only once.
    const copies = content.includes('urandom') ? 1 : 2
    const dockerfile = `FROM busybox\n${'COPY version /version\n'.repeat(copies)}CMD ["sleep", "9999"]\n`
    writeFileSync(join(folder, 'Dockerfile'), dockerfile)
    await shell(`DOCKER_BUILDKIT=0 docker -H unix://${host.socketPath} build -q ${flags} -t ${tag} ${folder}`)
  }

  /** Waits until the node runs one task of the service, with this content in `/version`. */
  async runs(node: number, service: string, version: string): Promise<void> {
    await eventually(`node ${node} to run ${version}`, async () => {
      const id = await this.on(node, `ps -q --filter label=com.docker.swarm.service.name=${service}`)
      return /^\w+$/.test(id) && (await this.on(node, `exec ${id} cat /version`)) === version
    })
  }

  async tags(node: number): Promise<readonly string[]> {
    const images = (await this.hosts.host(node).request('GET', '/images/json')).json()
    const tags = (images as { RepoTags: string[] | null }[]).flatMap(({ RepoTags }) => RepoTags ?? ['<none>'])
    return tags.map((tag) => tag.replace(/^(docker.io\/library|localhost)\//, '')).sort()
  }

  async stop(): Promise<void> {
    await this.cluster.stop()
    await this.hosts.stop()
  }
}

export function shell(line: string): Promise<unknown> {
  return promisify(execFile)('bash', ['-o', 'pipefail', '-c', line])
}
