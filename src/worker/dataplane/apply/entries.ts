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
 * State of a network namespace as words of `ip` and `bridge`: what identifies an entry → what may differ. Both the
 * wanted state and the kernel's take this form, so that they can be compared and a difference is a command.
 */
export interface Entries {
  /** `vx0` → `address … type vxlan …` */
  readonly links: KernelEntry
  /** `vx0` → `1450` */
  readonly mtus: KernelEntry
  readonly sysctls: KernelEntry
  /** `10.0.2.1/32 dev gw0` → nothing */
  readonly addresses: KernelEntry
  /** `10.0.2.12/32 table main` → `via 240.0.0.2 dev vx0 onlink` */
  readonly routes: KernelEntry
  /** `240.0.0.2 dev vx0` → `lladdr …` */
  readonly neighbours: KernelEntry
  /** `02:53:00:00:00:02 dev vx0` → `dst 10.77.0.2` */
  readonly forwarding: KernelEntry
  /** `pref 500 fwmark 0x5b000002/0xff00ffff table 5002` → nothing */
  readonly rules4: KernelEntry
  readonly rules6: KernelEntry
}

export type KernelEntry = ReadonlyMap<string, string>

/** Marks our routes and rules, so that others can be told from them: `ip route show proto 83`. */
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

/** The words that create a link, without its name and its MTU, which can change later. */
export function linkWords(link: DesiredLink): string {
  if (link.kind === 'bridge') return 'type bridge'
  const { mac, vxlanId, port, local } = link
  return `address ${mac} type vxlan id ${vxlanId} dstport ${port} local ${canonical(local)} nolearning`
}

/** @param via gateway; undefined: the destination is on the device itself. */
export function routeWords(device: string, via: string | undefined): string {
  return via === undefined ? `dev ${device}` : `via ${via} dev ${device} onlink`
}

/** Without a family's name, `default` would mean IPv4. */
export function routeKey(destination: string, family: 4 | 6, table: string): string {
  const prefix = destination === 'default' ? (family === 4 ? '0.0.0.0/0' : '::/0') : destination
  return `${prefix.includes('/') ? prefix : hostPrefix(prefix)} table ${table}`
}

/** @param action `table 5002`, `goto 32766` or `nop`. */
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

/** IPv6 addresses as the kernel writes them: `FD00:0::1/128` → `fd00::1/128`. */
function canonical(address: string): string {
  if (!isIpv6(address)) return address
  const [host = '', prefix] = address.split('/')
  const written = new SocketAddress({ address: host, family: 'ipv6' }).address
  return prefix === undefined ? written : `${written}/${prefix}`
}
