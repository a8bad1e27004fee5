import type {
  DataPathEndpoint,
  DataPathNetwork,
  DataPathService,
  NetworkTable,
  NetworkTables,
} from '../../../src/model/networks/data-path.js'

/** A network with addresses of both families. */
export const dualStackNetwork: DataPathNetwork = {
  id: 'abcdefghijklmnopqrstuvwxy',
  name: 'front',
  vxlanId: 8_000_001,
  subnets: [
    { subnet: '10.0.2.0/24', gateway: '10.0.2.1' },
    { subnet: 'fd00:2::/64', gateway: 'fd00:2::1' },
  ],
  ingress: false,
  internal: false,
  encrypted: false,
}

/** A network with the given endpoints and services. */
export function networkTable(
  network: Partial<DataPathNetwork> & { readonly id: string },
  endpoints: readonly DataPathEndpoint[] = [],
  services: readonly DataPathService[] = [],
): NetworkTable {
  return {
    network: {
      name: network.id,
      vxlanId: 4097,
      subnets: [{ subnet: '10.0.1.0/24', gateway: '10.0.1.1' }],
      ingress: false,
      internal: false,
      encrypted: false,
      ...network,
    },
    endpoints: new Map(endpoints.map((endpoint) => [endpoint.id, endpoint])),
    services: new Map(services.map((service) => [service.id, service])),
  }
}

export function networkTables(networks: readonly NetworkTable[]): NetworkTables {
  return {
    nodeId: 'node-1',
    port: 4789,
    nodes: new Map(),
    networks: new Map(networks.map((table) => [table.network.id, table])),
  }
}

/** Returns a serving endpoint on `node-1`, whose DNS name is its ID. */
export function endpoint(
  id: string,
  addresses: readonly string[],
  rest: Partial<DataPathEndpoint> = {},
): DataPathEndpoint {
  return { id, nodeId: 'node-1', addresses, names: [id], serving: true, ...rest }
}

/** A service with its ID as its name. */
export function service(
  id: string,
  virtualIps: readonly string[],
  rest: Partial<DataPathService> = {},
): DataPathService {
  return {
    id,
    names: [id],
    virtualIps,
    ports: [],
    options: { balancing: 'roundrobin', ingress: 'preserve', publishAddr: [] },
    ...rest,
  }
}
