import { parseGateway, type GatewaySettings } from '../../../src/worker/dataplane/gateway.js'

/** Returns the settings of a `docker_gwbridge`. By default, it has the subnet that Docker usually chooses. */
export const gatewaySettings = (
  subnets: readonly string[] = ['172.18.0.0/16'],
  Options: GatewaySettings['Options'] = {},
): GatewaySettings => ({
  Config: subnets.map((Subnet) => ({ Subnet })),
  Options,
  Labels: {},
  Internal: false,
})

export const ipv4Gateway = parseGateway(gatewaySettings())
export const dualStackGateway = parseGateway(gatewaySettings(['172.18.0.0/16', 'fd18::/64']))
