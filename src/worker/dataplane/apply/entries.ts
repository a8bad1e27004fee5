import { SocketAddress } from 'node:net'
import { hostPrefix, isIpv6 } from '../addresses.js'
import {
  allEntries,
  type DesiredLink,
  type DesiredNamespace,
  type DesiredRoute,
  type DesiredRule,
} from '../plan/desired.js'

/**
 * The state of a network namespace, written as arguments of `ip` and `bridge`. Each map goes from an entry's identity
 * to its attributes. The desired state and the kernel's state both use this form, so each difference maps directly to a
 * command.
 */
export interface Entries {
  /** Link name → settings, for example `vx0` → `address … type vxlan …`. */
  readonly links: KernelEntry
  /** Link name → MTU, for example `vx0` → `1450`. */
  readonly mtus: KernelEntry
  readonly sysctls: KernelEntry
  /** The IP addresses of the devices. This is a set: keys look like `10.0.2.1/32 dev gw0`, and values are empty. */
  readonly addresses: KernelEntry
  /** Destination → next hop, for example `10.0.2.12/32 table main` → `via 240.0.0.2 dev vx0 onlink`. */
  readonly routes: KernelEntry
  /** IP address → MAC address, for example `240.0.0.2 dev vx0` → `lladdr …`. */
  readonly neighbours: KernelEntry
  /** VXLAN forwarding database: MAC address → remote host, for example `02:53:00:00:00:02 dev vx0` → `dst 10.77.0.2`. */
  readonly forwarding: KernelEntry
  /** Routing rules: keys such as `fwmark 0x5b000002/0xff00ffff pref 500 table 5002`, with empty values. */
  readonly rules4: KernelEntry
  readonly rules6: KernelEntry
}

export type KernelEntry = ReadonlyMap<string, string>

/** The routing protocol number that marks Skep's routes and rules. List them with `ip route show proto 83`. */
export const protocol = '83'

export function desiredEntries(plan: DesiredNamespace): Entries {
  const desired = { links: plan.links, ...allEntries(plan) }
  const rules = (family: 4 | 6): KernelEntry =>
    new Map(desired.rules.filter((rule) => rule.family === family).map((rule) => [desiredRule(rule), '']))
  return {
    links: new Map(desired.links.map((link) => [link.name, linkWords(link)])),
    mtus: new Map(desired.links.map(({ name, mtu = defaultMtu }) => [name, String(mtu)])),
    sysctls: new Map(Object.entries(desired.sysctls)),
    addresses: new Map(
      desired.addresses.map(({ address, device }) => [`${canonical(address)} dev ${device}`, '']),
    ),
    routes: new Map(desired.routes.map(desiredRoute)),
    neighbours: new Map(
      desired.neighbours.map(({ address, device, mac }) => [
        `${canonical(address)} dev ${device}`,
        `lladdr ${mac.toLowerCase()}`,
      ]),
    ),
    forwarding: new Map(
      desired.forwarding.map(({ mac, device, destination }) => [
        `${mac.toLowerCase()} dev ${device}`,
        `dst ${canonical(destination)}`,
      ]),
    ),
    rules4: rules(4),
    rules6: rules(6),
  }
}

const defaultMtu = 1500

/** Returns the `ip link add` arguments of a link, without its name and without its MTU, which can change later. */
export function linkWords(link: DesiredLink): string {
  if (link.kind === 'bridge') return 'type bridge'
  if (link.kind === 'veth') return vethWords(link.mac)
  const { mac, vxlanId, port, local } = link
  return `address ${mac} type vxlan id ${vxlanId} dstport ${port} local ${canonical(local)} nolearning`
}

/** Returns the arguments of a veth pair without its peer, which another namespace hides. */
export const vethWords = (mac: string): string => `address ${mac} type veth`

/** @param via the gateway, or undefined if the destination is directly on the device. */
export function routeWords(device: string, via: string | undefined): string {
  return via === undefined ? `dev ${device}` : `via ${via} dev ${device} onlink`
}

/** Returns a route's key. Spells `default` as `0.0.0.0/0` or `::/0`, because `ip` would otherwise assume IPv4. */
export function routeKey(destination: string, family: 4 | 6, table: string): string {
  const prefix = destination === 'default' ? (family === 4 ? '0.0.0.0/0' : '::/0') : destination
  return `${prefix.includes('/') ? prefix : hostPrefix(prefix)} table ${table}`
}

/**
 * Returns the `ip rule` arguments of a rule.
 * @param action `table 5002`, `goto 32766` or `nop`.
 */
export function ruleWords(
  priority: number,
  mark: number,
  mask: number,
  not: boolean,
  action: string,
): string {
  return `${not ? 'not ' : ''}fwmark ${hex(mark)}/${hex(mask)} pref ${priority} ${action}`
}

function desiredRoute({ destination, family, device, via, table }: DesiredRoute): [string, string] {
  const key = routeKey(canonical(destination), family, String(table ?? 'main'))
  return [key, routeWords(device, via === undefined ? undefined : canonical(via))]
}

function desiredRule({ priority, mark, mask, not, action }: DesiredRule): string {
  const words = action === 'nop' ? 'nop' : 'table' in action ? `table ${action.table}` : `goto ${action.goto}`
  return ruleWords(priority, mark, mask, not === true, words)
}

const hex = (value: number) => `0x${value.toString(16)}`

/** Normalizes an IPv6 address to the kernel's notation: `FD00:0::1/128` → `fd00::1/128`. */
function canonical(address: string): string {
  if (!isIpv6(address)) return address
  const [host = '', prefix] = address.split('/')
  const written = new SocketAddress({ address: host, family: 'ipv6' }).address
  return prefix === undefined ? written : `${written}/${prefix}`
}
