import { filters, type Api } from './api.js'

/**
 * Runs the benchmark's containers, either as swarm services or without an orchestrator. Methods may return before the
 * containers run.
 */
export interface Workloads {
  /**
   * Creates a service, and a network of the same name.
   * @param ports host ports to publish. If there are any, the containers run a web server.
   */
  create(name: string, ports?: readonly number[]): Promise<void>
  scale(name: string, replicas: number): Promise<void>
  /** Replaces the containers one at a time. */
  update(name: string): Promise<void>
  /** Removes the service's containers, but not its network. */
  remove(name: string): Promise<void>
  /** Counts the containers that the API reports as running. */
  countRunning(name?: string): Promise<number>
}

const image = 'busybox:latest'
const commandFor = (ports: readonly number[]) => (ports.length === 0 ? ['sleep', '1000000'] : ['httpd', '-f'])
/** Stop with SIGKILL, because `sleep` ignores SIGTERM when it is the first process of a container. */
const stopSignal = 'SIGKILL'

let subnets = 0
const nextIpam = () => ({ Config: [{ Subnet: `10.${100 + (++subnets >> 8)}.${subnets & 255}.0/24` }] })

interface ServiceSpec {
  readonly TaskTemplate: { readonly ForceUpdate?: number }
}

export class Services implements Workloads {
  readonly #api: Api
  readonly #hostname: string

  /** @param hostname the node that runs all tasks. */
  constructor(api: Api, hostname: string) {
    this.#api = api
    this.#hostname = hostname
  }

  async create(name: string, ports: readonly number[] = []): Promise<void> {
    await this.#api('POST', '/networks/create', { Name: name, Driver: 'overlay', IPAM: nextIpam() })
    const Ports = ports.map((port) => ({ Protocol: 'tcp', TargetPort: 80, PublishedPort: port }))
    await this.#api('POST', '/services/create', {
      Name: name,
      TaskTemplate: {
        ContainerSpec: {
          Image: image,
          Command: commandFor(ports),
          Labels: { service: name },
          StopSignal: stopSignal,
        },
        Networks: [{ Target: name }],
        Placement: { Constraints: [`node.hostname==${this.#hostname}`] },
      },
      // Prefer `dnsrr`, because Docker's virtual IPs need IPVS, which some kernels lack.
      EndpointSpec: ports.length === 0 ? { Mode: 'dnsrr' } : { Ports },
    })
  }

  scale(name: string, replicas: number): Promise<void> {
    return this.#change(name, (spec) => ({ ...spec, Mode: { Replicated: { Replicas: replicas } } }))
  }

  update(name: string): Promise<void> {
    return this.#change(name, (spec) => ({
      ...spec,
      TaskTemplate: { ...spec.TaskTemplate, ForceUpdate: (spec.TaskTemplate.ForceUpdate ?? 0) + 1 },
    }))
  }

  async remove(name: string): Promise<void> {
    await this.#api('DELETE', `/services/${name}`)
  }

  async countRunning(name?: string): Promise<number> {
    const query = filters({ 'desired-state': ['running'], ...(name !== undefined && { service: [name] }) })
    const tasks = (await this.#api('GET', `/tasks?${query}`)) as { Status: { State: string } }[]
    return tasks.filter(({ Status }) => Status.State === 'running').length
  }

  async #change(name: string, change: (spec: ServiceSpec) => object): Promise<void> {
    const { Spec, Version } = (await this.#api('GET', `/services/${name}`)) as {
      Spec: ServiceSpec
      Version: { Index: number }
    }
    await this.#api('POST', `/services/${name}/update?version=${Version.Index}`, change(Spec))
  }
}

/** Runs plain containers in bridge networks, with the same requests as `docker run --detach`. */
export class PlainContainers implements Workloads {
  readonly #api: Api
  /** The container IDs of each service. */
  readonly #containers = new Map<string, readonly string[]>()
  /**
   * The published ports of each service. Only one container can bind a host port, so the first container gets them all.
   */
  readonly #ports = new Map<string, readonly number[]>()

  constructor(api: Api) {
    this.#api = api
  }

  async create(name: string, ports: readonly number[] = []): Promise<void> {
    this.#ports.set(name, ports)
    await this.#api('POST', '/networks/create', { Name: name, IPAM: nextIpam() })
    await this.scale(name, 1)
  }

  async scale(name: string, replicas: number): Promise<void> {
    const ids = this.#containers.get(name) ?? []
    const missing = Array.from({ length: Math.max(0, replicas - ids.length) })
    const added = await Promise.all(missing.map(async () => this.#start(await this.#create(name))))
    await Promise.all(ids.slice(replicas).map((id) => this.#api('DELETE', `/containers/${id}?force=1`)))
    this.#containers.set(name, [...ids.slice(0, replicas), ...added])
  }

  async update(name: string): Promise<void> {
    const ids = []
    for (const old of this.#containers.get(name) ?? []) {
      const [id] = await Promise.all([this.#create(name), this.#api('DELETE', `/containers/${old}?force=1`)])
      ids.push(await this.#start(id))
    }
    this.#containers.set(name, ids)
  }

  remove(name: string): Promise<void> {
    return this.scale(name, 0)
  }

  async countRunning(name?: string): Promise<number> {
    const query = filters({ label: [name === undefined ? 'service' : `service=${name}`] })
    return ((await this.#api('GET', `/containers/json?${query}`)) as unknown[]).length
  }

  async #create(name: string): Promise<string> {
    const ports = this.#ports.get(name) ?? []
    const bindings = this.#containers.has(name) ? [] : ports.map((port) => ({ HostPort: String(port) }))
    const { Id } = (await this.#api('POST', '/containers/create', {
      Image: image,
      Cmd: commandFor(ports),
      Labels: { service: name },
      StopSignal: stopSignal,
      ...(bindings.length > 0 && { ExposedPorts: { '80/tcp': {} } }),
      HostConfig: {
        NetworkMode: name,
        RestartPolicy: { Name: 'always' },
        ...(bindings.length > 0 && { PortBindings: { '80/tcp': bindings } }),
      },
      NetworkingConfig: { EndpointsConfig: { [name]: { Aliases: [name] } } },
    })) as { Id: string }
    return Id
  }

  async #start(id: string): Promise<string> {
    await this.#api('POST', `/containers/${id}/start`)
    return id
  }
}
