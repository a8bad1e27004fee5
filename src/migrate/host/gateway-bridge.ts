// Saves and restores the settings of Docker's `docker_gwbridge` network, which skepd replaces. Users may have changed
// its subnet or MTU because the defaults broke their network.
import Type from 'typebox'
import { Shape } from '../../model/validation/shape.js'
import type { Spec } from '../../model/spec/index.js'
import { stringMap } from '../../model/spec/schema.js'
import { gatewayNetworkName } from '../../worker/dataplane/gateway.js'
import { tolerating } from '../../client/client.js'
import type { DockerApi } from '../docker-api.js'

const text = Type.String()
const RangeSchema = Type.Partial(
  Type.Object({ Subnet: text, IPRange: text, Gateway: text, AuxiliaryAddresses: stringMap() }),
)

export const GatewayBridgeSchema = Type.Partial(
  Type.Object({
    Driver: text,
    EnableIPv6: Type.Boolean(),
    Internal: Type.Boolean(),
    IPAM: Type.Partial(Type.Object({ Driver: text, Config: Type.Array(RangeSchema) })),
    Options: stringMap(),
    Labels: stringMap(),
  }),
)
type GatewayBridge = Spec<typeof GatewayBridgeSchema>
const shape = new Shape(GatewayBridgeSchema)

/** Reads the settings of `docker_gwbridge`. Returns undefined if it does not exist, or skepd has replaced it. */
export async function readGatewayBridge(engine: DockerApi): Promise<GatewayBridge | undefined> {
  const network = await tolerating([404], engine.get(`/networks/${gatewayNetworkName}`, shape))
  return network?.Driver === 'bridge' ? network : undefined
}

/**
 * Recreates `docker_gwbridge` with its saved settings, unless it exists.
 * @throws {DaemonError} if the engine refuses, for example because another network has taken the subnet.
 */
export async function restoreGatewayBridge(engine: DockerApi, bridge: GatewayBridge): Promise<void> {
  const body = { ...bridge, Name: gatewayNetworkName, CheckDuplicate: true }
  await tolerating([409], engine.send('POST', '/networks/create', body))
}
