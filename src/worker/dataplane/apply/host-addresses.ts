import { dockerGateway } from '../addresses.js'
import type { Underlay } from '../plan/underlay.js'
import type { Programs } from './programs.js'

/** How this host reaches others, and is seen by them. */
export interface HostAddresses {
  readonly underlay: Underlay
  /** Addresses beside the given one that connections to other hosts may come from. */
  readonly others: readonly string[]
  /** No route but the default one covers `dockerGateway`. */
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
 * Finds how VXLAN packets leave this host.
 * @param address at which other nodes reach this one; empty: not known yet. Behind address translation, no interface has
 * it.
 * @param peer address of another node, if there is one.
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
    // A host without a way to it cannot send it anything.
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

async function ask<T>(programs: Programs, ...args: readonly string[]): Promise<readonly T[]> {
  const output = await programs.run('ip', ['-j', ...args])
  return output.trim() === '' ? [] : (JSON.parse(output) as readonly T[])
}

/** The loopback device's own is larger than a UDP packet. */
const mtuOf = (device: Interface | undefined) =>
  device === undefined || device.ifname === 'lo' ? usualMtu : device.mtu
