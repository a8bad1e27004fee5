import type { FastifyInstance, FastifyReply, FastifyRequest } from 'fastify'
import { EngineApi } from '../../worker/engine/api.js'
import { connectBodyShape } from '../../client/responses.js'
import { SwarmError } from '../../model/errors.js'
import type { RouteContext } from '../context.js'
import { forwardWithBody } from '../engine.js'
import { sendNothing } from '../http/response.js'
import { parseForEngine, readBody } from '../http/body.js'
import { relay } from '../http/engine.js'
import { networkOperations } from '../schema/networks.js'
import { findNetworkToInspect } from '../find-network.js'
import { localNetworks } from '../local-networks.js'
import { intercept, type RequestOf } from '../serve.js'

/** `docker network connect` and `disconnect`. The engine handles its own networks, and rejects malformed requests. */
export function connectRoutes(
  app: FastifyInstance,
  { env, backend: { engine, swarm }, names }: RouteContext,
): void {
  /** Returns the IDs of the engine's networks that back the swarm network `ref`. Any other network has none. */
  const listBackingNetworks = async (ref: string): Promise<readonly string[]> => {
    if (swarm.attachments === undefined) return []
    try {
      const local = await localNetworks(env, engine)
      const { owner, network } = findNetworkToInspect(local, undefined, ref, '')
      return local.flatMap((entry) =>
        owner === 'swarm' && entry.network.Id === network.Id ? entry.engineId : [],
      )
    } catch (error) {
      if (error instanceof SwarmError) return []
      throw error
    }
  }

  /**
   * Finds which of these engine networks the container is on. There are several while a fallback bridge is still in
   * use.
   */
  const findBackingNetwork = async (
    container: string,
    backingNetworks: readonly string[],
  ): Promise<string | undefined> => {
    if (backingNetworks.length === 1) return undefined
    const api = new EngineApi(engine)
    const joined = (await api.findContainer(container))?.NetworkSettings.Networks ?? {}
    return (await api.listNetworks()).find(
      ({ Id, Name }) => backingNetworks.includes(Id) && Object.hasOwn(joined, Name),
    )?.Id
  }

  /** Reads the body of a request, and resolves a Compose name in it. */
  const readRequest = async ({ access, raw, routeOptions }: FastifyRequest) => {
    const bytes = await readBody(env, raw, routeOptions.bodyLimit)
    const body = parseForEngine(bytes)
    if (!connectBodyShape.validate(body)) return { bytes, body }
    const resolved = { ...body, Container: await names.resolve(access, body.Container) }
    return { bytes: Buffer.from(JSON.stringify(resolved)), body: resolved }
  }

  const connect = async (request: RequestOf<typeof networkOperations.connect>, reply: FastifyReply) => {
    const { bytes, body } = await readRequest(request)
    const isConnected =
      connectBodyShape.validate(body) &&
      (await swarm.attachments?.connect(body.Container, request.params.id, body.EndpointConfig ?? {}))
    return isConnected === true ? sendNothing(reply) : forwardWithBody(engine, request, reply, bytes)
  }

  const disconnect = async (request: RequestOf<typeof networkOperations.disconnect>, reply: FastifyReply) => {
    const backingNetworks = await listBackingNetworks(request.params.id)
    const { bytes, body } = await readRequest(request)
    if (backingNetworks.length === 0) return forwardWithBody(engine, request, reply, bytes)
    const container = connectBodyShape.validate(body) ? body.Container : undefined
    const backingNetwork =
      (container && (await findBackingNetwork(container, backingNetworks))) || backingNetworks.at(-1)
    const call = () => engine.call({ method: 'POST', path: `/networks/${backingNetwork}/disconnect`, body })
    const response = container === undefined ? undefined : await swarm.attachments?.update(container, call)
    return relay(reply, response ?? (await call()))
  }

  intercept(app, networkOperations.connect, connect)
  intercept(app, networkOperations.disconnect, disconnect)
}
