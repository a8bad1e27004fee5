import { createHash } from 'node:crypto'
import { defaultAddressPools, defaultSubnetSize } from '../../model/cluster-defaults.js'
import { parseIpSubnet, type IpFamily, type IpSubnet } from '../../model/ip.js'
import type { Cluster } from '../../model/objects.js'

/** The pools that supply subnets to networks that specify none, by IP family. */
export type DefaultPools = Readonly<
  Record<IpFamily, { readonly pools: readonly IpSubnet[]; readonly prefixLength: number }>
>

export function defaultPoolsOf(
  cluster: Pick<Cluster, 'id' | 'defaultAddressPools' | 'subnetSize'> | undefined,
): DefaultPools {
  const given = cluster?.defaultAddressPools ?? []
  const pools = given.length === 0 ? defaultAddressPools : given
  return {
    4: { pools: pools.flatMap(subnetOf), prefixLength: cluster?.subnetSize || defaultSubnetSize },
    6: { pools: subnetOf(uniqueLocalPrefix(cluster?.id ?? '')), prefixLength: 64 },
  }
}

/**
 * Returns the swarm's own /48 of unique local addresses, so that two swarms can be routed together without collisions.
 * Scheme: RFC 4193, with a hash of the cluster's ID in place of a random number.
 */
function uniqueLocalPrefix(clusterId: string): string {
  const id = createHash('sha256').update(clusterId).digest('hex')
  return `fd${id.slice(0, 2)}:${id.slice(2, 6)}:${id.slice(6, 10)}::/48`
}

const subnetOf = (text: string): readonly IpSubnet[] => [parseIpSubnet(text) ?? []].flat()
