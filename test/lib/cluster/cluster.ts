import { DockerCli } from '../clients/docker-cli.js'
import { eventually } from '../eventually.js'
import type { HostOptions } from '../hosts/host.js'
import { Hosts } from '../hosts/hosts.js'
import { reservePort } from './reserve-port.js'
import { Skepd, type SkepdOptions } from './skepd.js'

/** The place where a daemon runs, usually a `Host`. */
export interface Site {
  readonly address: string
  readonly dataRoot?: string | undefined
  /** The address of the site's engine, such as `unix:///path`. */
  readonly engineUrl?: string | undefined
  /** Wraps the daemon's command line, so that it runs at this site. */
  readonly wrap?: SkepdOptions['wrap']
}

export interface ClusterOptions extends Pick<SkepdOptions, 'program'> {
  /** The cluster port of all nodes. Default: one that no other test cluster uses, or 2377 with `detectAddresses`. */
  readonly port?: number
  /** `--engine` of each node. Default: the engine of its site, or a simulated one. */
  readonly engines?: readonly (string | undefined)[]
  /** `--data-root` of each node. Default: that of its site, or a temporary directory. */
  readonly dataRoots?: readonly (string | undefined)[]
  /** Whether the daemons auto-detect their addresses, as they do for most users. */
  readonly detectAddresses?: boolean
}

export interface SwarmOptions extends ClusterOptions {
  /** How many of the first nodes are managers. Default: 1. */
  readonly managers?: number
  /** More flags of each skepd. */
  readonly args?: readonly string[]
  /** Runs after the engines have started and before the daemons do, for example to import images. */
  readonly prepare?: (hosts: Hosts) => Promise<unknown>
}

/** One daemon of a test cluster. Each has its own IP address. */
export interface ClusterNode {
  readonly name: string
  /** The node's IP address, such as `127.0.0.2`. */
  readonly address: string
  /** The host and port of the node's cluster port, whether or not it is listening. */
  readonly clusterAddr: string
  readonly skepd: Skepd
  readonly docker: DockerCli
}

/** A group of daemons, each on its own address, with the same cluster port. */
export class TestCluster {
  readonly nodes: readonly ClusterNode[]
  readonly port: number
  readonly #detectAddresses: boolean
  #hosts: Hosts | undefined

  private constructor(nodes: readonly ClusterNode[], port: number, detectAddresses: boolean) {
    this.nodes = nodes
    this.port = port
    this.#detectAddresses = detectAddresses
  }

  /**
   * Starts daemons, and joins them into one swarm. If that fails, it stops what it has started.
   * @param nodes a number of daemons with simulated engines, or one entry for each real host. Their engines have the
   * images `busybox` and `whoami`.
   */
  static async swarm(
    nodes: number | readonly HostOptions[],
    options: SwarmOptions = {},
  ): Promise<TestCluster> {
    let hosts: Hosts | undefined
    let cluster: TestCluster | undefined
    try {
      if (typeof nodes === 'number') {
        cluster = await TestCluster.start(nodes, options.args, options)
      } else {
        hosts = await Hosts.create(nodes)
        await hosts.startEngines()
        await options.prepare?.(hosts)
        cluster = await TestCluster.start(hosts.all, options.args, options)
      }
      await cluster.form(options.managers)
    } catch (error) {
      await cluster?.stop()
      await hosts?.stop()
      throw error
    }
    cluster.#hosts = hosts
    return cluster
  }

  /**
   * Starts daemons that are in no swarm yet.
   * @param where the site of each daemon, such as `hosts.all`. A number stands for 127.0.0.1, 127.0.0.2, and so on.
   */
  static async start(
    where: number | readonly Site[],
    args: readonly string[] = [],
    options: ClusterOptions = {},
  ): Promise<TestCluster> {
    const { detectAddresses = false } = options
    const port = options.port ?? (detectAddresses ? 2377 : await reservePort())
    const sites: readonly Site[] =
      typeof where === 'number'
        ? Array.from({ length: where }, (_, at) => ({ address: `127.0.0.${at + 1}` }))
        : where
    const starting = sites.map(async (site, index): Promise<ClusterNode> => {
      const name = `node-${index + 1}`
      const { address, wrap } = site
      const engine = options.engines?.[index] ?? site.engineUrl
      const dataRoot = options.dataRoots?.[index] ?? site.dataRoot
      const skepd = await Skepd.start({
        program: options.program,
        ...(engine !== undefined && { engine }),
        ...(dataRoot !== undefined && { dataRoot }),
        args: ['--hostname', name, ...args],
        ...(wrap !== undefined && { wrap }),
      })
      return { name, address, clusterAddr: `${address}:${port}`, skepd, docker: new DockerCli(skepd.host) }
    })
    return new TestCluster(await Promise.all(starting), port, detectAddresses)
  }

  /** The hosts that `swarm` has created. */
  get hosts(): Hosts {
    if (this.#hosts === undefined) throw new Error('this cluster has no hosts of its own')
    return this.#hosts
  }

  /** Returns a node by its number, starting at 1. */
  node(number: number): ClusterNode {
    const node = this.nodes[number - 1]
    if (node === undefined) throw new Error(`there is no node ${number}`)
    return node
  }

  /** Starts a swarm on the first node, and joins the others in their order. The first `managers` are managers. */
  async form(managers = 1): Promise<void> {
    await this.init()
    for (let number = 2; number <= this.nodes.length; number++)
      await this.join(number, number <= managers ? 'manager' : 'worker')
  }

  /** Runs `docker swarm init` on a node, and returns its stdout. If only some nodes are simulated, it allows that. */
  async init(number = 1, flags: readonly string[] = []): Promise<string> {
    const { docker, skepd } = this.node(number)
    const output = await docker.ok(['swarm init', ...this.#addressFlags(number), ...flags].join(' '))
    if (new Set(this.nodes.map((node) => node.skepd.isSimulated)).size > 1) await skepd.allowSimulatedNodes()
    return output
  }

  async token(role: 'worker' | 'manager', from = 1): Promise<string> {
    return (await this.node(from).docker.ok(`swarm join-token -q ${role}`)).trim()
  }

  /** Returns the docker command line that joins a node through the node `via`. */
  joinLine(number: number, token: string, via = 1, flags = ''): string {
    const addresses = this.#addressFlags(number).map((flag) => `${flag} `)
    return `swarm join --token ${token} ${addresses.join('')}${flags}${this.node(via).clusterAddr}`
  }

  /** Runs `docker swarm join` on a node, and returns its stdout when the node has joined. */
  async join(number: number, role: 'worker' | 'manager', via = 1): Promise<string> {
    const { docker, name } = this.node(number)
    const line = this.joinLine(number, await this.token(role, via), via)
    const { code, stdout, stderr } = await docker.run(line.split(' '))
    if (code === 0) return stdout
    // As in Docker, the command gives up after 20 s, but the join continues. A busy machine can need longer.
    if (!stderr.includes('Timeout was reached before node joined'))
      throw new Error(`docker ${line}: ${stderr}`)
    await eventually(
      `${name} to join`,
      async () => (await docker.ok('info -f {{.Swarm.LocalNodeState}}')) === 'active\n',
    )
    return stdout
  }

  /**
   * Returns a line such as `node-1 ready active leader` for each node, sorted by name, as the manager `from` shows
   * them.
   */
  async list(from = 1): Promise<string[]> {
    const out = await this.node(from).docker.ok(
      'node ls --format {{.Hostname}}_{{.Status}}_{{.Availability}}_{{.ManagerStatus}}',
    )
    return out
      .trim()
      .split('\n')
      .map((line) => line.replaceAll('_', ' ').trim().toLowerCase())
      .sort()
  }

  /**
   * Shortens the heartbeat, so that a disconnected node is marked as down after 3 s instead of 15 s.
   * @returns a function that restores the default, which is safer on a busy machine.
   */
  async shortenHeartbeats(via = 1): Promise<() => Promise<unknown>> {
    const set = (period: string) => this.node(via).docker.ok(`swarm update --dispatcher-heartbeat ${period}`)
    await set('1s')
    return () => set('5s')
  }

  /** Kills a daemon with a simulated engine, and waits until its node is down. */
  async takeDown(number: number, via = 1): Promise<void> {
    const { name, skepd } = this.node(number)
    const restore = await this.shortenHeartbeats(via)
    await skepd.kill()
    await eventually(`${name} to be down`, async () =>
      (await this.list(via)).some((line) => line.startsWith(`${name} down`)),
    )
    await restore()
  }

  #addressFlags(number: number): readonly string[] {
    if (this.#detectAddresses) return []
    const { address, clusterAddr } = this.node(number)
    return [`--advertise-addr ${address}`, `--listen-addr ${clusterAddr}`]
  }

  /** Stops the daemons, and the hosts that `swarm` has created. */
  async stop(): Promise<void> {
    for (const { docker } of this.nodes) docker.dispose()
    // Kill isolated daemons, because in a graceful stop the last ones would wait for a leader.
    await Promise.all(this.nodes.filter(({ skepd }) => skepd.isIsolated).map(({ skepd }) => skepd.kill()))
    await Promise.all(this.nodes.map(({ skepd }) => skepd.stop()))
    await this.#hosts?.stop()
  }
}
