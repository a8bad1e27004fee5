import type { FastifyInstance } from 'fastify'
import type { Plain, RouteContext } from '../context.js'
import { handOverWithBody } from '../engine.js'
import { parseForEngine, readBody } from '../http/body.js'
import { relay } from '../http/engine.js'
import { AttachableNetworks, type NetworkPlace } from '../networks/attachable.js'
import { createContainer, isBeyond } from './old-engines.js'
import { rewrite, type ContainerRewriter, type CreateBody } from './rewriter.js'

/** Where a container is in no network of its own choice. */
const unnamed = /^(|default|bridge|host|none|container:.*)$/

/** `docker create`: the engine gets the body as the rewriters change it. */
export function createRoute(
  app: FastifyInstance,
  { env, backend, closing }: RouteContext,
  rewriters: readonly ContainerRewriter[],
): void {
  const { engine } = backend
  const attachable = new AttachableNetworks(env, backend, closing)
  app.post<Plain>(
    '/containers/create',
    {
      schema: { hide: true },
      onRequest: async (request, reply) => {
        const bytes = await readBody(env, request.raw, request.routeOptions.bodyLimit)
        const asked = parseForEngine<CreateBody>(bytes)
        const body = await rewrite(rewriters, asked, (rewriter, value) => rewriter.create?.(value) ?? value)
        const endpoints = body.NetworkingConfig?.EndpointsConfig ?? {}
        const names = new Set([body.HostConfig?.NetworkMode ?? '', ...Object.keys(endpoints)])
        const places = await attachable.joinAll(
          [...names].filter((name) => !unnamed.test(name)),
          endpoints,
          body.HostConfig ?? {},
        )
        if (body === asked && places.size === 0 && !isBeyond(engine, body))
          return handOverWithBody(engine, request, reply, bytes)
        const answer = await attachable.settle([...places.values()], '', () =>
          createContainer(engine, request, places.size === 0 ? body : rewritten(body, places)),
        )
        return relay(reply, answer)
      },
    },
    (_request, reply) => reply,
  )
}

/** The body with the engine's names of the cluster's networks, and with the addresses that the managers gave. */
function rewritten(body: CreateBody, places: ReadonlyMap<string, NetworkPlace>): CreateBody {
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
