// The routes of the simulated engine for `docker network connect` and `disconnect`. An endpoint is a container's
// attachment to one network.
import { ownValue } from '../../../../env/own.js'
import { badRequest, SwarmError } from '../../../../model/errors.js'
import { connectBodyShape } from '../../../../client/responses.js'
import type { SimWorld } from '../world.js'
import { noContent, type SimResponse, type SimRequest } from './response.js'
import { mustFind } from './containers.js'

/** `POST /networks/{id}/connect` */
export function connect(world: SimWorld, request: SimRequest): SimResponse {
  const { container, name, endpoints, settings } = parseEndpointRequest(world, request)
  if (!endpoints.has(name)) container.setEndpoints(Object.fromEntries(endpoints.set(name, settings)))
  else if (container.state === 'running')
    throw new SwarmError(
      'PermissionDenied',
      `endpoint with name ${container.spec.name} already exists in network ${name}`,
    )
  return { ...noContent, status: 200 }
}

/** `POST /networks/{id}/disconnect` */
export function disconnect(world: SimWorld, request: SimRequest): SimResponse {
  const { container, ref, name, endpoints } = parseEndpointRequest(world, request)
  if (!endpoints.delete(name) && !endpoints.delete(ref))
    throw new SwarmError('Unknown', `container ${container.id} is not connected to the network ${name}`)
  container.setEndpoints(Object.fromEntries(endpoints))
  return { ...noContent, status: 200 }
}

/** Parses a connect or disconnect request. As in Docker, the network need not exist if the container is stopped. */
function parseEndpointRequest(world: SimWorld, { ref, body }: SimRequest) {
  if (!connectBodyShape.validate(body)) throw badRequest(`invalid request${connectBodyShape.errors(body)}`)
  const container = mustFind(world, body.Container)
  const network = world.networks.find(ref)
  if (network === undefined && container.state === 'running')
    throw new SwarmError('NotFound', `network ${ref} not found`)
  const configured = container.spec.body().NetworkingConfig?.EndpointsConfig
  const endpoints = new Map(container.spec.networks.map((name) => [name, ownValue(configured, name) ?? {}]))
  return { container, ref, name: network?.name ?? ref, endpoints, settings: body.EndpointConfig ?? {} }
}
