import { existsSync, readFileSync } from 'node:fs'
import { formatIpSubnet, parseIpOrSubnet } from '../../../model/networks/ip.js'
import { isIpv6 } from '../addresses.js'
import { ownProtocol } from '../netlink/entries.js'
import type { HostRoute } from '../plan/host-access.js'
import type { Underlay } from '../plan/underlay.js'
import { hostMac } from '../plan/uplink.js'
import type { CommandRunner } from './command-runner.js'

/** Reads the host's own interfaces, addresses and routes with `ip`. */

const usualMtu = 1500

interface Interface {
  /** The MAC address. */
  readonly address?: string
  readonly ifname: string
  readonly mtu: number
  readonly addr_info?: readonly { readonly local?: string }[]
}

interface Route {
  readonly dst: string
  readonly dev?: string
  readonly gateway?: string
  readonly protocol?: string
  readonly flags?: readonly string[]
  readonly prefsrc?: string
}

/**
 * Finds the address and the interface from which this host sends VXLAN packets.
 * @param address the address at which other nodes reach this one, or empty if not known yet. Behind NAT, no interface
 * has it.
 * @param peer the address of another node, if there is one.
 */
export async function findUnderlay(
  runner: CommandRunner,
  address: string,
  peer: string | undefined,
): Promise<Underlay> {
  const interfaces = await queryIp<Interface>(runner, 'addr', 'show')
  const owner = interfaces.find(({ addr_info = [] }) => addr_info.some(({ local }) => local === address))
  // If no interface has `address`, this host is behind NAT. Take the source address of the route to the peer, or
  // without a peer, of the route to the NAT's public address. The lookup fails if there is no route.
  const target = peer ?? address
  const towardsPeer =
    owner !== undefined || target === ''
      ? []
      : await queryIp<Route>(runner, 'route', 'get', target).catch(() => [])
  const leaving = interfaces.find(({ ifname }) => ifname === towardsPeer[0]?.dev)
  return {
    address: owner === undefined ? (towardsPeer[0]?.prefsrc ?? address) : address,
    ...(owner !== undefined && owner.ifname !== 'lo' && { device: owner.ifname }),
    mtu: getMtu(owner ?? leaving),
  }
}

/** A route with a shorter prefix counts as a default route, such as a VPN's 0.0.0.0/1. */
const minRoutePrefix = 8

/** Lists the subnets to which this host has a route, in any table. Omits default routes and Skep's own. */
export async function hostRoutes(runner: CommandRunner): Promise<readonly HostRoute[]> {
  const routes = await queryIp<Route>(runner, 'route', 'show', 'table', 'all', 'type', 'unicast')
  return routes.flatMap(({ dst, dev: device = '', gateway: via, protocol, flags }) => {
    const subnet = parseIpOrSubnet(dst)
    if (subnet === undefined || subnet.prefixLength < minRoutePrefix || device.startsWith('sk')) return []
    if (protocol === String(ownProtocol)) return []
    return { subnet, device, ...(via !== undefined && { via }), isDown: flags?.includes('linkdown') === true }
  })
}

/** Lists the host's IPv4 addresses, except loopback and Skep's own. Node.js would omit those of an idle `docker0`. */
export async function listHostAddresses(runner: CommandRunner): Promise<readonly string[]> {
  const interfaces = await queryIp<Interface>(runner, 'addr', 'show')
  return interfaces
    .filter(({ address }) => address !== hostMac)
    .flatMap(({ addr_info = [] }) => addr_info.flatMap(({ local }) => local ?? []))
    .filter((address) => !isIpv6(address) && !address.startsWith('127.'))
}

/** Lists the IPv4 routes, widest first. Omits Docker's bridges, which change often and lead to no other host. */
export function listRoutedSubnets(routes: readonly HostRoute[]): readonly string[] {
  const subnets = routes
    .flatMap(({ subnet, device }) => (subnet.family === 4 && !/^br-[\da-f]{12}$/.test(device) ? subnet : []))
    .sort((a, b) => a.prefixLength - b.prefixLength || Number(a.base - b.base))
  return [...new Set(subnets.map(formatIpSubnet))]
}

/** Whether new devices in the host's namespace get IPv6. Many administrators disable it, also while skepd runs. */
export function isIpv6Enabled(): boolean {
  const path = '/proc/sys/net/ipv6/conf/default/disable_ipv6'
  return existsSync(path) && readFileSync(path, 'utf8').trim() === '0'
}

async function queryIp<T>(runner: CommandRunner, ...args: readonly string[]): Promise<readonly T[]> {
  const output = await runner.run('ip', ['-j', ...args])
  return output.trim() === '' ? [] : (JSON.parse(output) as readonly T[])
}

/** Returns a device's MTU, or `usualMtu` if the device is unknown or loopback. Loopback's MTU is too large for UDP. */
const getMtu = (device: Interface | undefined) =>
  device === undefined || device.ifname === 'lo' ? usualMtu : device.mtu
