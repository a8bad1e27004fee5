import type { FastifyInstance, FastifyReply, FastifyRequest } from 'fastify'
import { connectBodyShape } from '../../worker/engine/responses.js'
import { SwarmError } from '../../model/errors.js'
import type { RouteContext, WithId } from '../context.js'
import { handOver, handOverWithBody } from '../engine.js'
import { sendNothing } from '../http/response.js'
import { parseForEngine, readBody } from '../http/body.js'
import { relay } from '../http/engine.js'
import { networkOperations } from '../schema/networks.js'
import { findNetworkToInspect } from '../find-network.js'
import { localNetworks } from '../local-networks.js'

/** `docker network connect` and `disconnect`. The engine handles its own networks, and rejects malformed requests. */
export function connectRoutes(app: FastifyInstance, { env, backend: { engine, swarm } }: RouteContext): void {
  /**
   * If `ref` names a swarm network, returns the ID of the engine network that backs it on this host. Otherwise returns
   * undefined, and the request is left to the engine.
   */
  const carrierOf = async (ref: string): Promise<string | undefined> => {
    if (swarm.attachments === undefined) return undefined
    try {
      const { owner, engineId } = findNetworkToInspect(await localNetworks(env, engine), undefined, ref, '')
      return owner === 'swarm' ? engineId : undefined
    } catch (error) {
      if (error instanceof SwarmError) return undefined
      throw error
    }
  }

  const connect = async (request: FastifyRequest<WithId>, reply: FastifyReply) => {
    const bytes = await readBody(env, request.raw, request.routeOptions.bodyLimit)
    const body = parseForEngine(bytes)
    const isConnected =
      connectBodyShape.validate(body) &&
      (await swarm.attachments?.connect(body.Container, request.params.id, body.EndpointConfig ?? {}))
    return isConnected === true ? sendNothing(reply, 200) : handOverWithBody(engine, request, reply, bytes)
  }

  const disconnect = async (request: FastifyRequest<WithId>, reply: FastifyReply) => {
    const carrier = await carrierOf(request.params.id)
    if (carrier === undefined) return handOver(engine, request, reply)
    const body = parseForEngine(await readBody(env, request.raw, request.routeOptions.bodyLimit))
    const path = `/networks/${carrier}/disconnect`
    const call = () => engine.call({ method: 'POST', path, body })
    const response = connectBodyShape.validate(body)
      ? await swarm.attachments?.update(body.Container, call)
      : undefined
    return relay(reply, response ?? (await call()))
  }

  for (const [action, onRequest] of Object.entries({ connect, disconnect })) {
    app.post<WithId>(
      `/networks/:id/${action}`,
      { schema: networkOperations[action as 'connect' | 'disconnect'], onRequest },
      (_request, reply) => reply,
    )
  }
}
