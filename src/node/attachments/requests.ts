import Type from 'typebox'
import { linksOption, macOption } from '../../worker/dataplane/attach/index.js'
import { EndpointSchema, PortBindingsSchema } from '../../client/responses.js'
import type { EndpointSettings } from '../../worker/engine/types.js'
import { chosenOptions } from '../../worker/executor/task-networks.js'
import { Shape } from '../../model/validation/shape.js'
import type { Spec } from '../../model/spec/schema.js'

// Skep rewrites a container's network settings before passing them to the engine, but still needs the user's original
// settings later. They are stored on the container, in a driver option or label, so they are deleted along with it.

/** The endpoint driver option in which Skep stores the user's original settings (an `EndpointRequest`) as JSON. */
const requestOption = 'skep.request'
/** Container label that holds a `ContainerRequest` as JSON. Used on Podman, which does not store driver options. */
export const requestLabel = 'skep.network.request'

const endpointRequest = new Shape(
  Type.Object({
    network: Type.String(),
    networkId: Type.String(),
    settings: EndpointSchema,
    /** The `NetworkMode` that the user originally passed, if it refers to this network. */
    mode: Type.Optional(Type.String()),
  }),
)
const containerRequest = new Shape(
  Type.Object({
    /** The user's endpoint settings, by swarm network name. */
    endpoints: Type.Record(Type.String(), EndpointSchema),
    /**
     * ID of the network namespace that Skep prepared for the container. Absent if the engine sets up its networking.
     */
    namespaceId: Type.Optional(Type.String({ pattern: '^[0-9a-z]+$' })),
    host: Type.Object({
      NetworkMode: Type.String(),
      Dns: Type.Array(Type.String()),
      PortBindings: PortBindingsSchema,
    }),
  }),
)
export type EndpointRequest = Spec<typeof endpointRequest.schema>
export type ContainerRequest = Spec<typeof containerRequest.schema>

export const getEndpointRequest = ({ DriverOpts }: EndpointSettings): EndpointRequest | undefined =>
  endpointRequest.parse(DriverOpts?.[requestOption])

export const parseContainerRequest = (
  labels: Readonly<Record<string, string>> | null | undefined,
): ContainerRequest | undefined => containerRequest.parse(labels?.[requestLabel])

/** Keeps only the endpoint fields that users set. Clients that copy inspect output also send IDs and addresses. */
export function chosenSettings(endpoint: EndpointSettings): EndpointSettings {
  const { IPAMConfig = null, Aliases = null, Links = null, MacAddress = '', GwPriority = 0 } = endpoint
  return { IPAMConfig, Aliases, Links, MacAddress, GwPriority, DriverOpts: chosenOptions(endpoint) }
}

/**
 * Returns the endpoint settings to send to the engine: the user's settings plus the addresses from the managers.
 * @param planned the settings that Skep generated for this endpoint. If they have no `Aliases`, the user's aliases are
 * hidden from the engine too. The swarm's DNS then serves them, because the engine's would only know local containers.
 */
export function engineEndpoint(request: EndpointRequest, planned: EndpointSettings = {}): EndpointSettings {
  const { settings } = request
  const links = (settings.Links ?? []).join(',')
  const mac = (settings.MacAddress ?? '').toLowerCase().replaceAll('-', ':')
  return {
    ...settings,
    IPAMConfig: { ...settings.IPAMConfig, ...planned.IPAMConfig },
    ...(planned.Aliases === undefined && { Aliases: null }),
    DriverOpts: {
      ...settings.DriverOpts,
      ...planned.DriverOpts,
      ...(mac !== '' && { [macOption]: mac }),
      ...(links !== '' && { [linksOption]: links }),
      [requestOption]: JSON.stringify(request),
    },
  }
}

/**
 * Returns the endpoint settings for a node-local network such as macvlan. On these networks, the engine assigns the
 * addresses and resolves the aliases.
 */
export const localEndpoint = (request: EndpointRequest): EndpointSettings =>
  engineEndpoint(request, { Aliases: [] })
