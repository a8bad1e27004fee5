import { existsSync, readFileSync } from 'node:fs'
import { dockerGateway } from '../addresses.js'
import type { Underlay } from '../plan/underlay.js'
import type { Programs } from './programs.js'

/** The addresses and the interface through which this host reaches other hosts. */
export interface HostAddresses {
  readonly underlay: Underlay
  /** Other local addresses that the host may use as the source address when it connects to other hosts. */
  readonly others: readonly string[]
  /** True if no route other than the default covers `dockerGateway`, the usual address of `docker_gwbridge`. */
  readonly isDockerGatewayFree: boolean
}

const usualMtu = 1500

interface Interface {
  readonly ifname: string
  readonly mtu: number
  readonly addr_info?: readonly { readonly local?: string; readonly scope?: string }[]
}

interface Route {
  readonly dst?: string
  readonly dev?: string
  readonly prefsrc?: string
}

/**
 * Finds the address and the interface from which this host sends VXLAN packets.
 * @param address the address at which other nodes reach this one, or empty if not known yet. Behind NAT, no interface
 * has it.
 * @param peer the address of another node, if there is one.
 */
export async function findHostAddresses(
  programs: Programs,
  address: string,
  peer: string | undefined,
): Promise<HostAddresses> {
  const [interfaces, covering, defaults6, towardsPeer] = await Promise.all([
    ask<Interface>(programs, 'addr', 'show'),
    ask<Route>(programs, 'route', 'show', 'match', dockerGateway),
    ask<Route>(programs, '-6', 'route', 'show', 'default'),
    // The route lookup fails if the host has no route to the peer. In that case, continue as if no peer had been given.
    peer === undefined ? [] : ask<Route>(programs, 'route', 'get', peer).catch(() => []),
  ])
  const defaults = covering.filter(({ dst }) => dst === 'default')
  const owner = interfaces.find(({ addr_info = [] }) => addr_info.some(({ local }) => local === address))
  const leaving = interfaces.find(({ ifname }) => ifname === towardsPeer[0]?.dev)
  const uplinks = new Set([
    owner?.ifname,
    leaving?.ifname,
    ...[...defaults, ...defaults6].map(({ dev }) => dev),
  ])
  return {
    underlay: {
      address: owner === undefined ? (towardsPeer[0]?.prefsrc ?? address) : address,
      ...(owner !== undefined && owner.ifname !== 'lo' && { device: owner.ifname }),
      mtu: mtuOf(owner ?? leaving),
    },
    others: interfaces
      .filter(({ ifname }) => ifname !== 'lo' && uplinks.has(ifname))
      .flatMap(({ addr_info = [] }) => addr_info)
      .filter(({ scope, local }) => scope === 'global' && local !== address)
      .flatMap(({ local }) => (local === undefined ? [] : [local]))
      .sort(),
    isDockerGatewayFree: covering.length === defaults.length,
  }
}

/** Whether new devices in the host's namespace get IPv6. Many administrators disable it, also while skepd runs. */
export function isIpv6Enabled(): boolean {
  const path = '/proc/sys/net/ipv6/conf/default/disable_ipv6'
  return existsSync(path) && readFileSync(path, 'utf8').trim() === '0'
}

async function ask<T>(programs: Programs, ...args: readonly string[]): Promise<readonly T[]> {
  const output = await programs.run('ip', ['-j', ...args])
  return output.trim() === '' ? [] : (JSON.parse(output) as readonly T[])
}

/** Returns a device's MTU, or `usualMtu` if the device is unknown or loopback. Loopback's MTU is too large for UDP. */
const mtuOf = (device: Interface | undefined) =>
  device === undefined || device.ifname === 'lo' ? usualMtu : device.mtu
