import type { FastifyInstance, FastifyReply, FastifyRequest } from 'fastify'
import type { PortMapping } from '../dataplane/local-endpoint.js'
import type { EngineResponse } from '../engine/interface.js'
import type { RouteContext } from './context.js'
import { handOver } from './engine.js'
import { relay } from './http/engine.js'
import { containerQuery } from './swarm-filters.js'

type HostPorts = ReadonlyMap<string, readonly PortMapping[]>

interface Networks {
  readonly Networks?: Readonly<Record<string, { readonly IPAddress?: string }>> | null
}

/** Of `GET /containers/json`. */
interface Listed {
  readonly Labels?: Readonly<Record<string, string>> | null
  readonly Ports?: readonly {
    readonly PrivatePort: number
    readonly PublicPort?: number
    readonly Type: string
  }[]
  readonly NetworkSettings?: Networks | null
}

/** Of `GET /containers/{id}/json`. */
interface Inspected {
  readonly NetworkSettings?: (Networks & { readonly Ports?: Readonly<Record<string, unknown>> | null }) | null
}

/**
 * `docker ps` and `docker inspect` with the ports that the data path publishes: engines show none for networks of a
 * plugin. While there are none, the engine answers directly.
 */
export function hostPortRoutes(app: FastifyInstance, { env, backend, remote }: RouteContext): void {
  const { engine, network } = backend

  const answer = async (reply: FastifyReply, path: string, change: (content: unknown) => unknown) => {
    const response = await engine.call({ method: 'GET', path })
    return relay(reply, response.status === 200 ? changed(response, change) : response)
  }

  const list = async (request: FastifyRequest, reply: FastifyReply): Promise<unknown> => {
    const { path, select } = await containerQuery(env, engine, request.url)
    const ports = network.hostPorts()
    if (ports.size === 0 && select === undefined) return handOver(engine, request, reply, path)
    return answer(reply, path, (content) => {
      const containers = content as readonly Listed[]
      return (select?.(containers) ?? containers).map((container) => withListedPorts(container, ports))
    })
  }

  const inspect = async (request: FastifyRequest, reply: FastifyReply): Promise<unknown> => {
    const call = remote.find(request.method, request.url)
    if (call !== undefined) return remote.answer(call, request, reply)
    const ports = network.hostPorts()
    if (ports.size === 0) return handOver(engine, request, reply)
    return answer(reply, request.url, (container) => withBindings(container as Inspected, ports))
  }

  const routes = { '/containers/json': list, '/containers/:id/json': inspect }
  for (const [url, onRequest] of Object.entries(routes)) {
    app.get(url, { schema: { hide: true }, onRequest }, (_request, reply) => reply)
  }
}

function changed(answer: EngineResponse, change: (content: unknown) => unknown): EngineResponse {
  const content: unknown = JSON.parse(answer.body.toString())
  return { ...answer, body: Buffer.from(`${JSON.stringify(change(content))}\n`) }
}

function portsOf(settings: Networks | null | undefined, ports: HostPorts): readonly PortMapping[] {
  const addresses = Object.values(settings?.Networks ?? {}).map(({ IPAddress = '' }) => IPAddress)
  return addresses.flatMap((address) => ports.get(address) ?? []).filter(isFirst)
}

/** A container is in several networks, each of which leads to the same ports. */
function isFirst(port: PortMapping, at: number, all: readonly PortMapping[]): boolean {
  return all.indexOf(port) === at
}

/** Docker publishes on all addresses of both families, unless the user chose one. */
const addressesOf = ({ hostAddr }: PortMapping): readonly string[] =>
  hostAddr === undefined ? ['0.0.0.0', '::'] : [hostAddr]

function withListedPorts(container: Listed, ports: HostPorts): Listed {
  const own = portsOf(container.NetworkSettings, ports)
  if (own.length === 0) return container
  const isPublished = ({ PrivatePort, Type }: { readonly PrivatePort: number; readonly Type: string }) =>
    own.some(({ containerPort, protocol }) => containerPort === PrivatePort && protocol === Type)
  const others = (container.Ports ?? []).filter((port) => port.PublicPort !== undefined || !isPublished(port))
  const added = own.flatMap((port) =>
    addressesOf(port).map((IP) => ({
      IP,
      PrivatePort: port.containerPort,
      PublicPort: port.hostPort,
      Type: port.protocol,
    })),
  )
  return { ...container, Ports: [...others, ...added] }
}

function withBindings(container: Inspected, ports: HostPorts): Inspected {
  const { NetworkSettings: settings } = container
  const own = portsOf(settings, ports)
  if (own.length === 0) return container
  const bindings = new Map<string, object[]>()
  for (const port of own) {
    const key = `${port.containerPort}/${port.protocol}`
    const hosts = addressesOf(port).map((HostIp) => ({ HostIp, HostPort: String(port.hostPort) }))
    bindings.set(key, [...(bindings.get(key) ?? []), ...hosts])
  }
  const all = { ...settings?.Ports, ...Object.fromEntries(bindings) }
  return { ...container, NetworkSettings: { ...settings, Ports: all } }
}
