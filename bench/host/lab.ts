import { get } from 'node:http'
import { createInterface } from 'node:readline'
import { setTimeout } from 'node:timers/promises'
import type { EngineKind } from '../../test/lib/engines/engine-command.js'
import { eventually, waitTimeoutMs } from '../../test/lib/eventually.js'
import type { Host } from '../../test/lib/hosts/host.js'
import { Hosts } from '../../test/lib/hosts/hosts.js'
import type { Machine } from '../../test/lib/hosts/machine.js'
import { TestCluster } from '../../test/lib/cluster/cluster.js'
import { withOwnNode } from '../lib/processes.js'
import { apiAt, filters, type Api } from './api.js'
import { PlainContainers, Services, type Workloads } from './workloads.js'

/** The benchmark compares Skep, Docker's swarm mode and `docker run`. */
export const contenders = ['skep', 'swarm', 'run'] as const
export type Contender = (typeof contenders)[number]

export interface Container {
  readonly service: string
  /** The container's PID in the host's PID namespace. */
  readonly pid: number
}

export const outsideAddress = '10.201.0.254'
const pollMs = 5

/** One host with a real engine, which runs one of Skep, Docker's swarm mode and `docker run`. */
export class Lab {
  readonly #hosts: Hosts
  readonly #engine: Api
  /** The host is its last node. If the host is a worker, the manager is on the machine outside. */
  #cluster: TestCluster | undefined
  #workloads: Workloads

  private constructor(hosts: Hosts) {
    this.#hosts = hosts
    this.#engine = apiAt(this.host.socketPath)
    this.#workloads = new PlainContainers(this.#engine)
  }

  /** Runs `work` in a new lab, and removes the lab. With `skep-worker`, the host is a worker. */
  static async use<T>(
    engine: EngineKind,
    contender: Contender | 'skep-worker',
    work: (lab: Lab) => Promise<T>,
  ): Promise<T> {
    const lab = new Lab(await Hosts.create([{ engine }]))
    try {
      await lab.#start(contender)
      return await work(lab)
    } finally {
      await lab.#stop()
    }
  }

  get host(): Host {
    return this.#hosts.host(1)
  }

  /** Another machine in the host's network. */
  get outside(): Machine {
    return this.#hosts.outside
  }

  get workloads(): Workloads {
    return this.#workloads
  }

  get manager(): Api {
    const skepd = this.#cluster?.node(1).skepd
    return skepd === undefined ? this.#engine : apiAt(skepd.socketPath)
  }

  async workerToken(): Promise<string> {
    return ((await this.manager('GET', '/swarm')) as { JoinTokens: { Worker: string } }).JoinTokens.Worker
  }

  /**
   * Measures the time in ms from the start of `work` until the engine has reported `count` events and `isDone` returns
   * true. Polling begins only after the events, so that it does not slow down the daemons.
   */
  async time(
    work: () => Promise<unknown>,
    [event, count]: readonly ['start' | 'destroy', number],
    isDone: () => Promise<boolean> = () => Promise.resolve(true),
  ): Promise<number> {
    const signal = AbortSignal.timeout(3 * waitTimeoutMs)
    const path = `/events?${filters({ type: ['container'], event: [event] })}`
    const subscription = get({ socketPath: this.host.socketPath, path, signal })
    try {
      const events = await new Promise<AsyncIterator<string>>((resolve, reject) => {
        subscription.on('error', reject)
        subscription.on('response', (input) => resolve(createInterface({ input })[Symbol.asyncIterator]()))
      })
      const startMs = performance.now()
      await work()
      for (let seen = 0; seen < count; seen++)
        if ((await events.next()).done === true)
          throw new Error(`the engine reported only ${seen} × ${event}`)
      while (!(await isDone())) await setTimeout(pollMs, undefined, { signal })
      return performance.now() - startMs
    } finally {
      subscription.destroy()
    }
  }

  /** Lists the benchmark's running containers. */
  async containers(): Promise<readonly Container[]> {
    const listed = (await this.#engine('GET', `/containers/json?${filters({ label: ['service'] })}`)) as {
      Id: string
      Labels: { service: string }
    }[]
    return Promise.all(
      listed.map(async ({ Id, Labels }) => {
        const { State } = (await this.#engine('GET', `/containers/${Id}/json`)) as { State: { Pid: number } }
        return { service: Labels.service, pid: State.Pid }
      }),
    )
  }

  /**
   * Kills all processes, and boots the host again.
   * @returns a function that starts the daemons.
   */
  async reboot(): Promise<() => Promise<unknown>> {
    await this.host.reboot()
    return () => Promise.all([this.host.startEngine(), this.#cluster?.nodes.at(-1)?.skepd.restart('SIGKILL')])
  }

  async #start(contender: Contender | 'skep-worker'): Promise<void> {
    const { host } = this
    await host.startEngine()
    if (contender === 'run') return
    if (contender === 'swarm') {
      await this.manager('POST', '/swarm/init', { ListenAddr: '0.0.0.0:2377', AdvertiseAddr: host.address })
    } else {
      const outside =
        contender === 'skep-worker' ? [{ address: outsideAddress, wrap: this.outside.wrap }] : []
      this.#cluster = await TestCluster.start([...outside, withOwnNode(host)], [], { port: 2377 })
      await this.#cluster.form()
    }
    await eventually('the nodes to be ready', async () => {
      const nodes = (await this.manager('GET', '/nodes')) as { Status: { State: string } }[]
      return nodes.every(({ Status }) => Status.State === 'ready')
    })
    this.#workloads = new Services(this.manager, (this.#cluster?.nodes.at(-1) ?? host).name)
  }

  async #stop(): Promise<void> {
    await this.#hosts.stop()
    await this.#cluster?.stop()
  }
}
