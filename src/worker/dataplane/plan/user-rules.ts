// Decides what the user's firewall rules mean for a published port such as 8080:80.
//
// Under Compose, the host's forward chains see the container's port, 80. In Docker's swarm they see the published one,
// 8080. Users have rules of both kinds, and a packet has only one port. So Skep shows the firewall the container's,
// unless that would undo a rule for the published port, or admit clients that are refused at the published port.
import { memoize } from '../../../env/memoize.js'
import { isInSubnet, parseIp, parseIpSubnet } from '../../../model/networks/ip.js'
import {
  dockerUserChain,
  isOfContainers,
  type FirewallView,
  type UserRule,
  type UserRules,
} from '../user-rules/rule.js'
import type { Family } from './families.js'

/** A published port, as its clients' packets leave the host. */
interface Destination {
  readonly protocol: string
  readonly port: number
  /** The IPv4 address to which the host translates. */
  readonly address: string
}

/** The rules of each chain that concern a destination, whatever port they name. */
type Chains = readonly (readonly UserRule[])[]

/** Leaves out the rules for packets that leave through other interfaces. */
export const selectRulesFor = memoize((userRules: UserRules, device: string): UserRules => {
  const isDevice = (name: string) =>
    name.endsWith('*') ? device.startsWith(name.slice(0, -1)) : name === device
  return userRules.map((chain) => ({
    ...chain,
    rules: chain.rules.filter(({ outputs }) => outputs.every((names) => names.some(isDevice))),
  }))
})

/**
 * Chooses the port that the firewall sees for a port of the routing mesh.
 * @param targetPorts the service's container port, and then those that tasks of other releases still have.
 */
export function chooseFirewallView(
  userRules: UserRules,
  destination: Destination,
  targetPorts: readonly [number, ...number[]],
): FirewallView {
  const { port } = destination
  const selectChains = (ip: Family['ip']): Chains =>
    userRules
      .filter(({ family }) => family === ip || family === 'inet')
      .map(({ rules }) => rules.filter((rule) => concerns(rule, destination)))
  const chains = selectChains('ip')
  const ports = {
    ip: choosePort(chains, port, targetPorts),
    ip6: choosePort(selectChains('ip6'), port, targetPorts),
  }
  const missed = ports.ip === port ? findMissedRule(chains, port, targetPorts[0]) : undefined
  if (missed === undefined) return { ports }
  return {
    ports,
    missedRule: {
      chain: missed.chain,
      text: missed.text,
      verdict: intent(missed, port, targetPorts[0]) ?? missed.verdict,
    },
  }
}

function choosePort(chains: Chains, port: number, targets: readonly [number, ...number[]]): number {
  const usable = targets.filter((target) => isSafeToShow(chains, port, target))
  // While releases differ, the strictest of their container ports counts for all.
  const restricted = usable.filter((target) =>
    chains.flat().some((rule) => intent(rule, port, target) === 'stop'),
  )
  return (
    restricted.find((target) => isClosed(chains, port, target)) ??
    restricted[0] ??
    (usable.includes(targets[0]) ? targets[0] : port)
  )
}

function isSafeToShow(chains: Chains, port: number, target: number): boolean {
  const namesPublished = (rule: UserRule) =>
    rule.hasUnknownPorts || (differs(rule, port, target) && intent(rule, port, target) === undefined)
  const hasConflict =
    chains.flat().some(namesPublished) || chains.some((rules) => findException(rules, port, target))
  if (!hasConflict) return true
  // Only one kind of rule can apply. The container's port wins if its rule is the stricter one.
  return (
    chains.some((rules) => closesMore(rules, chains, port, target)) &&
    listInputs(chains).every(
      (input) => !stops(chains, port, port, input) || stops(chains, port, target, input),
    )
  )
}

/** Finds a rule that exempts the container's port from a rule that stops the published port. */
function findException(rules: readonly UserRule[], port: number, target: number): UserRule | undefined {
  const last = rules.findLastIndex((rule) => rule.verdict === 'stop' && matches(rule, port, port))
  return rules.slice(0, last + 1).find((rule) => intent(rule, port, target) === 'pass')
}

/** Whether a rule closes the container's port for everyone, or else for strangers whom the published port admits. */
function closesMore(rules: readonly UserRule[], chains: Chains, port: number, target: number): boolean {
  const ofEither = rules.filter((rule) => matches(rule, port, port) || matches(rule, port, target))
  return ofEither.some((rule, at) => {
    if (intent(rule, port, target) !== 'stop' || rule.verdict !== 'stop' || rule.clients === 'some')
      return false
    const exceptions = ofEither.slice(0, at).filter(({ verdict }) => verdict === 'pass')
    if (exceptions.some((exception) => meetsStranger(exception, rule.input))) return false
    const isTotal =
      rule.clients === 'all' && !exceptions.some((exception) => differs(exception, port, target))
    return isTotal || !stops(chains, port, port, rule.input)
  })
}

function findMissedRule(chains: Chains, port: number, target: number): UserRule | undefined {
  const own = chains.flat().filter((rule) => matches(rule, port, port) && !matches(rule, 0, 0))
  if (own.some(({ verdict, ports }) => verdict === 'stop' && ports.some(({ isOriginal }) => isOriginal)))
    return undefined
  if (isClosed(chains, port, port) && !own.some(({ verdict }) => verdict === 'pass'))
    return chains.flatMap((rules) => findException(rules, port, target) ?? [])[0]
  const isMissed = (rule: UserRule) => intent(rule, port, target) === 'stop' && !isOfContainers(rule.input)
  // The user has decided on the published port before the rule for the container's.
  const isDecided = (rule: UserRule) => own.includes(rule) && rule.clients !== 'some'
  return chains
    .flatMap((rules) => rules.find((rule) => isMissed(rule) || isDecided(rule)) ?? [])
    .find(isMissed)
}

/**
 * Whether IPv6 clients must be kept from a port. They connect to Skep's IPv6 proxy on the host, so they pass INPUT
 * instead of the forward chains, and users rarely repeat their rules there.
 *
 * In DOCKER-USER, any rule that may stop a client of the routing mesh counts. A port in host mode has no label that
 * opens IPv6 again, so a block list does not count for it. Other chains serve more than containers, so there a rule
 * must also name the port.
 */
export function isRestricted(
  userRules: UserRules,
  destination: Destination,
  { ports }: FirewallView,
  isHostMode: boolean,
): boolean {
  return userRules.some(({ name, family, rules }) => {
    const counts = ({ clients, ports }: UserRule) =>
      name === dockerUserChain ? !isHostMode || clients !== 'some' : clients !== 'some' && ports.length > 0
    const shown = ports[family === 'ip6' ? 'ip6' : 'ip']
    const openInputs = new Set<string | undefined>()
    for (const rule of rules) {
      if (
        isOfContainers(rule.input) ||
        !concerns(rule, destination) ||
        !matches(rule, destination.port, shown)
      )
        continue
      if (rule.verdict === 'stop' && counts(rule) && !openInputs.has(rule.input)) return true
      if (!passesAll(rule)) continue
      if (rule.input === undefined) return false
      openInputs.add(rule.input)
    }
    return false
  })
}

const passesAll = ({ verdict, clients }: UserRule) => verdict === 'pass' && clients === 'all'

/** Whether a stranger, a client whom no rule singles out, is stopped on some interface. */
const isClosed = (chains: Chains, port: number, shown: number): boolean =>
  listInputs(chains).some((input) => stops(chains, port, shown, input))

const listInputs = (chains: Chains) => [...new Set([undefined, ...chains.flat().map(({ input }) => input)])]

/** Whether a stranger is stopped on this interface. Undefined stands for one that no rule names. */
const stops = (chains: Chains, port: number, shown: number, input: string | undefined): boolean =>
  chains.some(
    (rules) =>
      rules.find((rule) => matches(rule, port, shown) && meetsStranger(rule, input))?.verdict === 'stop',
  )

const meetsStranger = (rule: UserRule, input: string | undefined) =>
  rule.clients !== 'some' && (rule.input ?? input) === input

const differs = (rule: UserRule, port: number, target: number) =>
  matches(rule, port, port) !== matches(rule, port, target)

/**
 * Returns what a rule does for the container's port, if it names that port and not the published one. A rule that drops
 * all other ports lets it pass.
 */
function intent(rule: UserRule, port: number, target: number): UserRule['verdict'] | undefined {
  const isNegated = rule.ports.some((match) => match.isNegated && !match.isOriginal)
  if (!differs(rule, port, target) || matches(rule, port, target) === isNegated) return undefined
  return (rule.verdict === 'stop') === isNegated ? 'pass' : 'stop'
}

/** Whether a rule's ports match a connection to the published `port`, while the firewall sees `shown`. */
const matches = ({ ports }: UserRule, port: number, shown: number): boolean =>
  ports.every(({ ranges, isNegated, isOriginal }) => {
    const tested = isOriginal ? port : shown
    return ranges.some(([first, last]) => first <= tested && tested <= last) !== isNegated
  })

/** Returns true if in doubt. */
function concerns({ protocols, destinations }: UserRule, { protocol, address }: Destination): boolean {
  const contains = (text: string) => {
    const subnet = parseIpSubnet(text.includes('/') ? text : `${text}/32`)
    const ip = parseIp(address)
    return subnet?.family !== 4 || ip === undefined || isInSubnet(subnet, ip)
  }
  return (
    protocols.every((names) => names.includes(protocol)) && destinations.every((list) => list.some(contains))
  )
}
