import type { FastifyInstance, FastifyReply, FastifyRequest } from 'fastify'
import type { ContainerCreateBody, EndpointSettings } from '../../engine/types.js'
import { SwarmError } from '../../model/errors.js'
import type { Plain, RouteContext, WithId } from '../context.js'
import { handOver } from '../engine.js'
import { readBody, withBody } from '../http/body.js'
import { relay } from '../http/engine.js'
import { takeOver } from '../http/take-over.js'
import { networkOperations } from '../schema/networks.js'
import { AttachableNetworks, type NetworkPlace } from './attachable.js'
import { createContainer, isBeyond } from './create-container.js'

/** Where a container is in no network of its own choice. */
const unnamed = /^(|default|bridge|host|none|container:.*)$/

/**
 * Containers join networks of this host, and those of the cluster to which users may attach them. The engine gets the
 * requests with the names and addresses that it is to use.
 */
export function connectRoutes(app: FastifyInstance, context: RouteContext): void {
  const { env, backend, closing } = context
  const { engine, swarm } = backend
  const attachable = new AttachableNetworks(env, backend, closing)

  const connect = async (request: FastifyRequest<WithId>, reply: FastifyReply) => {
    if (!(await attachable.mayBeOfCluster(request.params.id))) return handOver(engine, request, reply)
    const body = await readBody(env, request.raw, request.routeOptions.bodyLimit)
    const { Container = '', EndpointConfig = {} } = parse<ConnectBody>(body)
    const place = await attachable.join(request.params.id, EndpointConfig ?? {})
    if (place === undefined) return passOn(context, request, reply, body)
    if (place.namespace !== undefined) {
      await swarm.attachments?.leave(place.id)
      const text =
        'with Podman, containers join networks of the swarm only when they are made: use docker run'
      throw new SwarmError('Unimplemented', text)
    }
    const path = `/networks/${encodeURIComponent(place.name)}/connect`
    const endpoint = { Container, EndpointConfig: place.endpoint }
    const answer = await attachable.settle([place], Container, () =>
      engine.call({ method: 'POST', path, body: endpoint }),
    )
    return relay(reply, answer)
  }

  /** The engine may have the network under another name. */
  const disconnect = async (request: FastifyRequest<WithId>, reply: FastifyReply) => {
    const carrier = await attachable.carrierOf(request.params.id)
    if (carrier === undefined) return handOver(engine, request, reply)
    const body = parse<object>(await readBody(env, request.raw, request.routeOptions.bodyLimit))
    const path = `/networks/${carrier}/disconnect`
    const answer = await engine.call({ method: 'POST', path, body })
    await swarm.attachments?.sweep()
    return relay(reply, answer)
  }

  for (const [action, onRequest] of Object.entries({ connect, disconnect })) {
    app.post<WithId>(
      `/networks/:id/${action}`,
      { schema: networkOperations[action as 'connect' | 'disconnect'], onRequest },
      (_request, reply) => reply,
    )
  }

  app.post<Plain>(
    '/containers/create',
    {
      schema: { hide: true },
      onRequest: async (request, reply) => {
        const bytes = await readBody(env, request.raw, request.routeOptions.bodyLimit)
        const body = parse<ContainerCreateBody>(bytes)
        const endpoints = body.NetworkingConfig?.EndpointsConfig ?? {}
        const names = new Set([body.HostConfig?.NetworkMode ?? '', ...Object.keys(endpoints)])
        const places = await attachable.joinAll(
          [...names].filter((name) => !unnamed.test(name)),
          endpoints,
          body.HostConfig ?? {},
        )
        if (places.size === 0 && !isBeyond(engine, body)) return passOn(context, request, reply, bytes)
        const answer = await attachable.settle([...places.values()], '', () =>
          createContainer(engine, request.url, places.size === 0 ? body : rewritten(body, places)),
        )
        return relay(reply, answer)
      },
    },
    (_request, reply) => reply,
  )
}

interface ConnectBody {
  readonly Container?: string
  readonly EndpointConfig?: EndpointSettings | null
}

function passOn(
  { backend: { engine } }: RouteContext,
  request: FastifyRequest,
  reply: FastifyReply,
  body: Buffer,
) {
  takeOver(reply)
  engine.passThrough(withBody(request.raw, body), reply.raw, request.url, request.apiVersion)
}

/** What is wrong with a body the engine says. */
function parse<T extends object>(body: Buffer): Partial<T> {
  try {
    const parsed: unknown = JSON.parse(body.toString())
    return typeof parsed === 'object' && parsed !== null ? parsed : {}
  } catch {
    return {}
  }
}

/** The body with the engine's names of the cluster's networks, and with the addresses that the managers gave. */
function rewritten(
  body: Partial<ContainerCreateBody>,
  places: ReadonlyMap<string, NetworkPlace>,
): Partial<ContainerCreateBody> {
  const { HostConfig: host, NetworkingConfig: networking } = body
  const mode = host?.NetworkMode ?? ''
  const others = Object.entries(networking?.EndpointsConfig ?? {}).filter(([name]) => !places.has(name))
  const all = [...places.values()]
  const own = all.flatMap(({ name, endpoint, namespace }) =>
    namespace === undefined ? [[name, endpoint] as const] : [],
  )
  const dns = all.find((place) => (place.dns ?? []).length > 0)?.dns
  const namespace = all.find((place) => place.namespace !== undefined)?.namespace
  return {
    ...body,
    HostConfig: {
      ...host,
      NetworkMode: namespace ?? places.get(mode)?.name ?? mode,
      ...(namespace !== undefined && { PortBindings: {} }),
      ...(dns !== undefined && { Dns: dns }),
    },
    NetworkingConfig: { ...networking, EndpointsConfig: Object.fromEntries([...others, ...own]) },
  }
}
