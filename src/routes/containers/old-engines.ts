import type { FastifyRequest } from 'fastify'
import { createdShape } from '../../client/responses.js'
import { readResponse, type EngineResponse } from '../../client/transport.js'
import { compareVersions } from '../../model/api-version.js'
import type { HostEngine } from '../../worker/engine/interface.js'
import type { ContainerCreateBody, EndpointSettings } from '../../worker/engine/types.js'

/** From this API version on, a container can be created in several networks, each with its own MAC address. */
const severalEndpointsSince = '1.44'

type Endpoints = readonly (readonly [network: string, settings: EndpointSettings])[]

function getEndpoints({ NetworkingConfig: networking }: Partial<ContainerCreateBody>): Endpoints {
  return Object.entries(networking?.EndpointsConfig ?? {}).map(([name, settings]) => [name, settings ?? {}])
}

/** True if the Docker engine is too old to create a container with several networks or a per-network MAC. */
export function needsEmulation(engine: HostEngine, body: Partial<ContainerCreateBody>): boolean {
  if (engine.kind === 'podman' || compareVersions(engine.apiVersion, severalEndpointsSince) >= 0) return false
  const endpoints = getEndpoints(body)
  return endpoints.length > 1 || endpoints.some(([, { MacAddress = '' }]) => MacAddress !== '')
}

/**
 * Creates a container. Older engines accept only one network at creation, so there the container is created in its
 * first network and connected to the others before this returns. If the engine refuses one, the container is removed.
 */
export async function createContainer(
  engine: HostEngine,
  { url: path, apiVersion }: Pick<FastifyRequest, 'url' | 'apiVersion'>,
  body: Partial<ContainerCreateBody>,
): Promise<EngineResponse> {
  if (!needsEmulation(engine, body)) return engine.call({ method: 'POST', path, apiVersion, body })
  const endpoints = getEndpoints(body)
  const first = endpoints.find(([name]) => name === body.HostConfig?.NetworkMode) ?? endpoints[0]
  const { MacAddress = '' } = first?.[1] ?? {}
  const made = await engine.call({
    method: 'POST',
    path,
    body: {
      ...body,
      ...(MacAddress !== '' && { MacAddress }),
      NetworkingConfig: { EndpointsConfig: Object.fromEntries(first === undefined ? [] : [first]) },
    },
  })
  if (made.status >= 400) return made
  const { Id } = readResponse(createdShape, 'POST /containers/create', made.body)
  for (const [name, EndpointConfig] of endpoints.filter((endpoint) => endpoint !== first)) {
    const joined = await engine.call({
      method: 'POST',
      path: `/networks/${encodeURIComponent(name)}/connect`,
      body: { Container: Id, EndpointConfig },
    })
    if (joined.status < 400) continue
    await engine.call({ method: 'DELETE', path: `/containers/${Id}?force=1&v=1` })
    return joined
  }
  return made
}
