import { memoize } from '../../env/memoize.js'
import { formatIpSubnet, parseIpSubnet } from '../../model/networks/ip.js'
import type { Network } from '../../model/objects.js'
import type { IPAM } from '../../model/spec/index.js'
import { formatTime } from '../../model/text/time.js'
import { stringifyExact } from './json.js'
import { toMetaFields, omitEmpty } from './meta.js'

type StringMap = Readonly<Record<string, string>>

/** A network in Docker's API, including the fields that only the inspect response has. */
export interface NetworkInspect {
  readonly Name: string
  readonly Id: string
  readonly Scope: string
  readonly Driver: string
  readonly Labels: Readonly<Record<string, string>> | null
  readonly Options?: StringMap | null
  readonly Containers?: unknown
  readonly [field: string]: unknown
}

/** Converts a cluster network to the JSON that engines use for their own networks. Shape: moby api/types/network. */
export const toNetworkInspect = memoize((network: Network): NetworkInspect => {
  const { spec, driverState } = network
  const { Driver = '', Options, Config = [] } = getCurrentIpam(network)
  return {
    Name: spec.Name,
    Id: network.id,
    Created: formatTime(network.createdAtMs),
    Scope: 'swarm',
    Driver: driverState?.name ?? spec.Driver ?? '',
    EnableIPv4: spec.EnableIPv4 ?? true,
    EnableIPv6: spec.EnableIPv6 ?? false,
    IPAM: {
      Driver,
      Options: nullIfEmpty(Options),
      Config: network.ipam || Config.length > 0 ? Config : null,
    },
    Internal: spec.Internal ?? false,
    Attachable: spec.Attachable ?? false,
    Ingress: spec.Ingress ?? false,
    ConfigFrom: { Network: spec.ConfigFrom?.Network ?? '' },
    ConfigOnly: spec.ConfigOnly ?? false,
    Containers: null,
    Options: nullIfEmpty(driverState?.options),
    Labels: nullIfEmpty(spec.Labels),
  }
})

/** Removes the `Containers` field, which network lists do not include. */
export function toSummary({ Containers: _containers, ...summary }: NetworkInspect): Partial<NetworkInspect> {
  return summary
}

/** Encodes a network as it appears in a task's attachments. Shape: moby api/types/swarm/network.go. */
export const encodeAttachedNetwork = memoize((network: Network) => {
  const { spec, driverState, ipam } = network
  // The default ingress network, which is created with the cluster, shows no driver name.
  const isDefaultIngress = spec.Ingress === true && (spec.IPAM?.Driver ?? '') === ''
  return stringifyExact({
    ...toMetaFields(network),
    Spec: {
      ...omitEmpty({ Name: spec.Name }),
      Labels: spec.Labels ?? {},
      DriverConfiguration: isDefaultIngress ? {} : omitEmpty({ Name: spec.Driver, Options: spec.Options }),
      ...omitEmpty({
        IPv6Enabled: spec.EnableIPv6,
        Internal: spec.Internal,
        Attachable: spec.Attachable,
        Ingress: spec.Ingress,
        IPAMOptions: spec.IPAM && toIpamOptions(spec.IPAM),
        ConfigFrom: spec.ConfigFrom,
      }),
      Scope: 'swarm',
    },
    DriverState: omitEmpty({ Name: driverState?.name, Options: driverState?.options }),
    IPAMOptions: ipam && toIpamOptions(getCurrentIpam(network)),
  })
})

function toIpamOptions({ Driver: Name, Options, Config = [] }: IPAM) {
  const Configs = Config.map(({ Subnet, IPRange: Range, Gateway }) => omitEmpty({ Subnet, Range, Gateway }))
  return { Driver: omitEmpty({ Name, Options }), ...omitEmpty({ Configs }) }
}

/** Combines the subnets that the allocator assigned with the IPAM settings that exist only in the spec. */
function getCurrentIpam({ spec: { IPAM: requested = {} }, ipam }: Network): IPAM {
  // Either the allocator has not processed the network yet, or each node allocates it locally.
  if (ipam === undefined) return requested
  const auxiliary = new Map(
    requested.Config?.map(({ Subnet = '', AuxiliaryAddresses }) => {
      const subnet = parseIpSubnet(Subnet)
      return [subnet && formatIpSubnet(subnet), AuxiliaryAddresses]
    }),
  )
  const Config = ipam.configs.map(({ subnet: Subnet, range: IPRange = '', gateway: Gateway }) =>
    omitEmpty({ Subnet, IPRange, Gateway, AuxiliaryAddresses: auxiliary.get(Subnet) ?? {} }),
  )
  const current = { ...requested, Driver: ipam.driver, Config }
  if (Object.keys(requested.Options ?? {}).length === 0) return current
  // Docker shows this option only if the network has other IPAM options too. Behaviour: moby
  // daemon/libnetwork/cnmallocator/networkallocator.go.
  return { ...current, Options: { 'com.docker.network.ipam.serial': 'true', ...requested.Options } }
}

function nullIfEmpty(map: StringMap | undefined): StringMap | null {
  return map === undefined || Object.keys(map).length === 0 ? null : map
}
