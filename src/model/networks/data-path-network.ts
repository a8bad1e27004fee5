import type { DataPathNetwork } from './data-path.js'
import { vxlanIdsOption, type Network } from '../objects.js'

/** The driver option that turns on encryption, whatever its value. Behaviour: moby libnetwork/drivers/overlay. */
const encryptedOption = 'encrypted'
export const mtuOption = 'com.docker.network.driver.mtu'

/** Extracts the overlay network settings that nodes need. `vxlanId` is 0 until the allocator assigns one. */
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
    name: spec.Name,
    vxlanId: Number(options[vxlanIdsOption]?.split(',')[0] ?? 0),
    subnets: subnets.sort((a, b) => Number(isIpv6(a.subnet)) - Number(isIpv6(b.subnet))),
    ingress: spec.Ingress ?? false,
    internal: spec.Internal ?? false,
    encrypted: options[encryptedOption] !== undefined,
    ...(Number.isInteger(mtu) && mtu > 0 && { mtu }),
  }
}

/** Converts a network back to the driver options that `dataPathNetwork` reads. */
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
