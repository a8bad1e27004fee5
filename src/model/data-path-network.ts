import type { DataPathNetwork } from './data-path.js'
import { vxlanIdsOption, type Network } from './objects.js'

/** Behaviour: moby libnetwork/drivers/overlay: its value does not matter. */
const encryptedOption = 'encrypted'
export const mtuOption = 'com.docker.network.driver.mtu'

/** An overlay network as its nodes need to know it. `vxlanId` is 0 before the allocator has seen the network. */
export function dataPathNetwork({
  id,
  spec,
  driverState,
  ipam,
}: Pick<Network, 'id' | 'spec' | 'driverState' | 'ipam'>): DataPathNetwork {
  const options = driverState?.options ?? spec.Options ?? {}
  const mtu = Number(options[mtuOption])
  const subnets = (ipam?.configs ?? []).map(({ subnet, gateway }) => ({ subnet, gateway }))
  return {
    id,
    name: spec.Name ?? '',
    vxlanId: Number(options[vxlanIdsOption]?.split(',')[0] ?? 0),
    subnets: subnets.sort((a, b) => Number(isIpv6(a.subnet)) - Number(isIpv6(b.subnet))),
    ingress: spec.Ingress ?? false,
    internal: spec.Internal ?? false,
    encrypted: options[encryptedOption] !== undefined,
    ...(Number.isInteger(mtu) && mtu > 0 && { mtu }),
  }
}

/** The driver options that `dataPathNetwork` reads. */
export function overlayOptions({
  vxlanId,
  encrypted,
  mtu,
}: DataPathNetwork): Readonly<Record<string, string>> {
  return {
    [vxlanIdsOption]: String(vxlanId),
    ...(encrypted && { [encryptedOption]: '' }),
    ...(mtu !== undefined && { [mtuOption]: String(mtu) }),
  }
}

const isIpv6 = (subnet: string): boolean => subnet.includes(':')
