import { at, ids, type Examples } from './example.js'

const ipam = [{ Subnet: '10.30.0.0/24', Gateway: '10.30.0.1' }]

const network = {
  Name: 'backend',
  Id: ids.network,
  Created: at('09:30:04.562'),
  Scope: 'swarm',
  Driver: 'overlay',
  EnableIPv4: true,
  EnableIPv6: false,
  IPAM: { Driver: 'default', Options: null, Config: ipam },
  Internal: false,
  Attachable: true,
  Ingress: false,
  ConfigFrom: { Network: '' },
  ConfigOnly: false,
  Options: { 'com.docker.network.driver.overlay.vxlanid_list': '8388609' },
  Labels: { tier: 'back' },
}

export const networkExamples: Examples = {
  NetworkCreate: {
    body: {
      Name: 'backend',
      Driver: 'overlay',
      Attachable: true,
      IPAM: { Config: ipam },
      Labels: { tier: 'back' },
    },
    response: { Id: ids.network, Warning: '' },
  },
  NetworkList: { query: { filters: '{"name":["backend"]}' }, response: [network] },
  NetworkInspect: {
    id: 'backend',
    response: {
      ...network,
      Containers: null,
      Status: { IPAM: { Subnets: { '10.30.0.0/24': { IPsInUse: 3, DynamicIPsAvailable: 253 } } } },
    },
  },
  NetworkConnect: {
    id: 'backend',
    body: { Container: 'toolbox', EndpointConfig: { Aliases: ['tools'] } },
  },
  NetworkDisconnect: { id: 'backend', body: { Container: 'toolbox', Force: false } },
  NetworkDelete: { id: 'backend' },
  NetworkPrune: { query: { filters: '{"until":["24h"]}' }, response: { NetworksDeleted: ['old-backend'] } },
}
