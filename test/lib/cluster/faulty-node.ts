import assert from 'node:assert/strict'
import type { Dockerd } from '../engines/dockerd.js'
import { EngineProxy } from '../engines/engine-proxy.js'
import { eventually } from '../eventually.js'
import { Skepd, type SkepdOptions } from './skepd.js'

export interface ShownTask {
  readonly ID: string
  readonly ServiceID: string
  readonly DesiredState: string
  readonly Status: {
    readonly State: string
    readonly Message: string
    readonly Err?: string
    readonly ContainerStatus?: {
      readonly ContainerID: string
      readonly PID: number
      readonly ExitCode: number
    }
  }
}

export interface ShownContainer {
  readonly Id: string
  readonly State: string
  readonly Labels: Readonly<Record<string, string>>
}

/** A single-node swarm on a dockerd that may be shared. Tests can intercept skepd's calls to the engine. */
export class FaultyNode {
  readonly dockerd: Dockerd
  readonly proxy: EngineProxy
  readonly skepd: Skepd
  #services = 0

  private constructor(dockerd: Dockerd, proxy: EngineProxy, skepd: Skepd) {
    this.dockerd = dockerd
    this.proxy = proxy
    this.skepd = skepd
  }

  static async start(dockerd: Dockerd, options: SkepdOptions = {}): Promise<FaultyNode> {
    const proxy = await EngineProxy.start(dockerd.socketPath)
    // Run skepd in its own network namespace, because the engine behind the proxy is not in this one. Give it its own
    // plugin directory, because several nodes would race for one socket.
    const plugins = '/run/docker/plugins'
    const script = `ip link set lo up; mkdir -p ${plugins}; mount -t tmpfs tmpfs ${plugins}; exec "$@"`
    const enter = ['--net', '--mount', '--propagation', 'slave', 'sh', '-ec', script, 'sh']
    const wrap = (...line: string[]): [string, string[]] => ['unshare', [...enter, ...line]]
    const skepd = await Skepd.start({ engine: proxy.host, wrap, ...options })
    const node = new FaultyNode(dockerd, proxy, skepd)
    await node.init()
    return node
  }

  async init(): Promise<void> {
    const body = { ListenAddr: '127.0.0.1:0', AdvertiseAddr: '127.0.0.1' }
    const { status, text } = await this.skepd.request('POST', '/swarm/init', { body })
    assert.equal(status, 200, text)
  }

  async stop(): Promise<void> {
    await this.skepd.stop()
    await this.proxy.stop()
  }

  /** Creates a service whose container dies at once when it is stopped. @returns its name. */
  service(
    container: object,
    options: {
      Replicas?: number
      RestartPolicy?: object
      LogDriver?: object
      networks?: readonly string[]
    } = {},
  ): Promise<string> {
    const { Replicas = 1, RestartPolicy = { Condition: 'any', Delay: 0 }, networks = [] } = options
    const Networks = networks.map((Target) => ({ Target }))
    return this.#create(
      container,
      { RestartPolicy, Networks, LogDriver: options.LogDriver },
      { Replicated: { Replicas } },
    )
  }

  /** Creates an overlay network. The test chooses the subnet, because other nodes may use the same engine. */
  async network(name: string, Subnet: string): Promise<void> {
    const body = { Name: name, Driver: 'overlay', IPAM: { Config: [{ Subnet }] } }
    const { status, text } = await this.skepd.request('POST', '/networks/create', { body })
    assert.equal(status, 201, text)
  }

  /** Returns the `names` that exist as networks in the engine. */
  async networksOfEngine(names: readonly string[]): Promise<string[]> {
    const all = (await this.dockerd.request('GET', '/networks')).json() as { Name: string }[]
    return all.map(({ Name }) => Name).filter((name) => names.includes(name))
  }

  job(container: object): Promise<string> {
    return this.#create(container, { RestartPolicy: { Condition: 'none' } }, { ReplicatedJob: {} })
  }

  async #create(container: object, template: object, Mode: object): Promise<string> {
    const Name = `s${++this.#services}-${this.skepd.pid}`
    const ContainerSpec = {
      Image: 'busybox:latest',
      Command: ['sleep', '1000'],
      StopSignal: 'SIGKILL',
      ...container,
    }
    if ('Command' in container) Object.assign(ContainerSpec, { StopSignal: 'SIGTERM' }, container)
    const body = { Name, TaskTemplate: { ContainerSpec, ...template }, Mode }
    const { status, text } = await this.skepd.request('POST', '/services/create', { body })
    assert.equal(status, 201, text)
    return Name
  }

  async scale(name: string, Replicas: number): Promise<void> {
    const { Version, Spec } = (await this.skepd.request('GET', `/services/${name}`)).json() as {
      Version: { Index: number }
      Spec: object
    }
    const path = `/services/${name}/update?version=${Version.Index}`
    const body = { ...Spec, Mode: { Replicated: { Replicas } } }
    const { status, text } = await this.skepd.request('POST', path, { body })
    assert.equal(status, 200, text)
  }

  async tasks(name: string): Promise<ShownTask[]> {
    const filters = encodeURIComponent(JSON.stringify({ service: [name] }))
    const reply = await this.skepd.request('GET', `/tasks?filters=${filters}`)
    // The service is gone, and its tasks with it.
    if (reply.status === 404) return []
    assert.equal(reply.status, 200, reply.text)
    return reply.json() as ShownTask[]
  }

  async running(name: string): Promise<ShownTask[]> {
    return (await this.tasks(name)).filter(
      ({ Status, DesiredState }) =>
        Status.State === 'running' && ['running', 'complete'].includes(DesiredState),
    )
  }

  /** The service's containers in every state. */
  async containers(name: string): Promise<ShownContainer[]> {
    const filters = encodeURIComponent(JSON.stringify({ label: [`com.docker.swarm.service.name=${name}`] }))
    const reply = await this.dockerd.request('GET', `/containers/json?all=1&filters=${filters}`)
    assert.equal(reply.status, 200, reply.text)
    return reply.json() as ShownContainer[]
  }

  /** Waits until the service has exactly one task, which is running, and exactly one container. */
  async runsOnce(name: string): Promise<ShownTask> {
    const task = await eventually(`${name} to run`, async () => {
      const [running, ...more] = await this.running(name)
      return more.length === 0 && running
    })
    await eventually(`one container of ${name}`, async () => {
      const live = (await this.containers(name)).filter(({ State }) => State === 'running')
      return live.length === 1 && live[0]?.Id === task.Status.ContainerStatus?.ContainerID
    })
    // A surplus task can be deleted between the two lists.
    const containers = await eventually(`a task for each container of ${name}`, async () => {
      const all = await this.containers(name)
      const known = (await this.tasks(name)).map(({ ID }) => ID)
      return all.every(({ Labels }) => known.includes(Labels['com.docker.swarm.task.id'] ?? '')) && all
    })
    assert.equal(
      new Set(containers.map(({ Labels }) => Labels['com.docker.swarm.task.id'])).size,
      containers.length,
    )
    return task
  }

  /** Waits until the task has ended. */
  ended(id: string): Promise<ShownTask> {
    return eventually('the task to end', async () => {
      const reply = await this.skepd.request('GET', `/tasks/${id}`)
      if (reply.status !== 200) return undefined
      const task = reply.json() as ShownTask
      return ['complete', 'failed', 'rejected', 'shutdown', 'orphaned'].includes(task.Status.State) && task
    })
  }

  /** Removes the service, and waits until nothing of it is left. */
  async removed(name: string): Promise<void> {
    await this.skepd.request('DELETE', `/services/${name}`)
    await eventually(`nothing to be left of ${name}`, async () => (await this.containers(name)).length === 0)
  }
}
