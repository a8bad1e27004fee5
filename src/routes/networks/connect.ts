import type { FastifyInstance, FastifyReply, FastifyRequest } from 'fastify'
import type { EndpointSettings } from '../../engine/types.js'
import { SwarmError } from '../../model/errors.js'
import type { RouteContext, WithId } from '../context.js'
import { handOver, handOverWithBody } from '../engine.js'
import { parseForEngine, readBody } from '../http/body.js'
import { relay } from '../http/engine.js'
import { networkOperations } from '../schema/networks.js'
import { AttachableNetworks } from './attachable.js'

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
    const { Container = '', EndpointConfig = {} } = parseForEngine<ConnectBody>(body)
    const place = await attachable.join(request.params.id, EndpointConfig ?? {})
    if (place === undefined) return handOverWithBody(engine, request, reply, body)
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
    const body = parseForEngine<object>(await readBody(env, request.raw, request.routeOptions.bodyLimit))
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
}

interface ConnectBody {
  readonly Container?: string
  readonly EndpointConfig?: EndpointSettings | null
}
