import { isDeepStrictEqual } from 'node:util'
import type { Logger } from '../../../env/log.js'
import { asError } from '../../../env/as-error.js'
import { errorText } from '../../../model/errors.js'
import { emptyNamespace, type DesiredLink, type DesiredNamespace } from '../plan/desired.js'
import {
  additionsOf,
  addressOfHostRoute,
  devicesOf,
  differences,
  withoutDevices,
  type Batches,
  type Changes,
} from './compare.js'
import { desiredEntries, type Entries } from './entries.js'
import { prepareForwarding } from './forwarding.js'
import { Iptables } from './iptables.js'
import { enter, inNamespace, isTunnelDevice, readKernel, type KernelState } from './kernel.js'
import { KnownEntries } from './known-entries.js'
import { NamespaceFile } from './namespace-file.js'
import { ProgramError, type Programs } from './programs.js'
import { isIpv6Change, Refusals } from './refusals.js'
import { Ruleset } from './ruleset.js'
import { StaleConnections } from './stale-connections.js'
import { UdpFlows } from './udp-flows.js'
import { freeVxlanId } from './vxlan-owner.js'

/**
 * The state that skepd has applied to a namespace. The kernel watchers in `watch/` use it to tell skepd's own changes
 * from those of other programs.
 */
export interface Applied {
  /**
   * The addresses, routes and other entries that were applied. Undefined if the last change failed, or if only a
   * partial desired state has been applied.
   */
  readonly entries: Entries | undefined
  /** How many nftables transactions skepd has run on its own tables so far. */
  readonly transactions: number
}

/**
 * Makes one network namespace match its desired state. `apply` compares against the last applied state and runs only
 * the commands that differ; `repair` reads the kernel first. Calls must not overlap.
 */
export class Namespace {
  readonly #name: string | undefined
  readonly #programs: Programs
  readonly #log: Logger
  readonly #inUse: () => ReadonlySet<string>
  /** Undefined for the host's namespace. */
  readonly #file: NamespaceFile | undefined
  readonly #ruleset: Ruleset
  readonly #udpFlows: UdpFlows
  readonly #stale: StaleConnections
  readonly #broadcast: Ruleset
  readonly #iptables: Iptables
  /** The kernel's expected state after the commands run so far. Undefined if it must be read again. */
  #known: KnownEntries | undefined
  /** Devices that the desired state refers to, but that no longer exist because their containers have exited. */
  #absent = new Set<string>()
  /** True if a missing device has reappeared. Its entries must be re-added, even if the desired state is the same. */
  #isDeviceBack = false
  /** The optional parts that the kernel refused in the last `repair`. */
  #refusals = new Refusals()
  /** The iptables rules of the last `repair`. */
  #iptablesRules: DesiredNamespace['iptables']

  /**
   * @param name undefined for the host's namespace.
   * @param inUse returns the namespace names of all overlay networks that are in use on this node.
   */
  constructor(
    name: string | undefined,
    programs: Programs,
    log: Logger,
    inUse: () => ReadonlySet<string> = () => new Set(),
  ) {
    this.#inUse = inUse
    this.#name = name
    this.#programs = programs
    this.#log = log
    this.#file = name === undefined ? undefined : new NamespaceFile(name, programs)
    this.#ruleset = new Ruleset(name, programs, log)
    this.#udpFlows = new UdpFlows(name, programs)
    this.#stale = new StaleConnections(name, programs)
    this.#broadcast = new Ruleset(name, programs, log, 'ip skep')
    this.#iptables = new Iptables(programs)
  }

  get applied(): Applied {
    return {
      entries: this.#known?.entries,
      transactions: this.#ruleset.transactions + this.#broadcast.transactions,
    }
  }

  /** Marks the nftables state as unknown, so that the next change reloads the tables completely. */
  doubtRules(): void {
    this.#ruleset.doubt()
    this.#broadcast.doubt()
    this.#udpFlows.doubt()
  }

  /** Whether the desired state refers to this device, but the device does not exist in the kernel. */
  lacks(device: string): boolean {
    return this.#absent.has(device)
  }

  /** One message for each optional part that the kernel refused, such as a peer or IPv6. Each repair retries them. */
  get refused(): readonly string[] {
    const { refused } = this.#iptables
    return [...this.#refusals.messages, ...(refused === undefined ? [] : [`cannot set up IPv6: ${refused}`])]
  }

  /** Records that a device was created after the kernel was last read. */
  expect(device: string): void {
    if (this.#absent.delete(device)) this.#isDeviceBack = true
  }

  /**
   * Call this after deleting a container's interface, to drop its entries from the cached kernel state. The desired
   * state passed to later calls must not include the interface.
   */
  dropDevice(device: string, addresses: readonly string[]): void {
    this.#known?.dropDevice(device)
    this.#stale.addGone(addresses)
  }

  /** @param settings lines such as `net.ipv4.ip_forward=1`. */
  async setSysctls(settings: readonly string[]): Promise<void> {
    if (settings.length === 0) return
    await this.#programs.run(...enter(this.#name, 'sysctl', ['-q', '-w', ...settings]))
  }

  async apply(desired: DesiredNamespace): Promise<void> {
    // Only `repair` updates iptables and prepares the host for forwarding.
    const isKnown = isDeepStrictEqual(this.#iptablesRules, desired.iptables)
    // Checks that the namespace's file still exists, because containers' interfaces are created through that name.
    if (this.#known !== undefined && isKnown && (await this.#file?.exists()) !== false) {
      try {
        await this.#change(this.#known, desired)
        return
      } catch (error) {
        if (!(error instanceof ProgramError)) throw error
        this.#log.debug(
          { error: error.message },
          'dataplane: the kernel differs from its last known state; reading it again',
        )
      }
    }
    await this.repair(desired)
  }

  /**
   * Reads the namespace's actual state from the kernel, and changes it to match `desired`.
   * @returns one line for each way in which the kernel had drifted from the last applied state.
   */
  async repair(desired: DesiredNamespace): Promise<readonly string[]> {
    const before = this.#known?.entries
    const file = (await this.#file?.ensure()) ?? 'found'
    const planned = desiredEntries(desired)
    const sysctls = new Set([...planned.sysctls.keys(), ...(before?.sysctls.keys() ?? [])])
    const [{ entries: actual, devices }, ruleset] =
      file === 'created'
        ? [this.#startEmpty(), []]
        : await Promise.all([readKernel(this.#programs, this.#name, [...sysctls]), this.#ruleDifferences()])
    // After a skepd restart, the previous NAT rules are unknown. Assume that any address with a host route may have
    // been a NAT target, and so may have conntrack entries.
    if (before === undefined) this.#stale.addTargets([...actual.routes.keys()].flatMap(addressOfHostRoute))
    this.#absent = new Set(
      [...devicesOf(planned)].filter((device) => !devices.has(device) && !planned.links.has(device)),
    )
    if (ruleset.length > 0) this.doubtRules()
    if (desired.iptables !== undefined) {
      const unmanaged = new Map([...actual.sysctls].filter(([key]) => before?.sysctls.has(key) !== true))
      await prepareForwarding(this.#programs, this.#iptables, unmanaged)
    }
    // Repairs the rest even if iptables fails, as it does after `nft` has rewritten its tables.
    const iptables =
      desired.iptables === undefined ? [] : await this.#iptables.repair(desired.iptables).catch(asError)
    this.#iptablesRules = desired.iptables
    const refusals = new Refusals()
    await this.#change(new KnownEntries(actual), desired, refusals)
    const known = this.#refusals.messages
    for (const what of refusals.messages)
      if (!known.includes(what))
        this.#log.warn({ what }, 'dataplane: left out a part that the kernel refused')
    const accepted = (entries: Entries) => refusals.without(this.#refusals.without(entries))
    const drift = before && differences(accepted(actual), accepted(withoutDevices(before, this.#absent)))
    this.#refusals = refusals
    if (iptables instanceof Error) {
      // `apply` skips iptables if it knows the kernel's state, so it must not succeed before the rules were added once.
      if (before === undefined) this.#known = undefined
      throw iptables
    }
    if (drift === undefined) return ruleset
    return [
      ...(file === 'found' ? [] : [`missing namespace ${this.#name}`]),
      ...drift,
      ...ruleset,
      ...iptables,
    ]
  }

  /** Returns the differences that `repair` would fix, without changing anything. */
  async differences(desired: DesiredNamespace): Promise<readonly string[]> {
    if (desired.isIncomplete === true) return []
    if ((await this.#file?.exists()) === false) return [`missing namespace ${this.#name}`]
    const entries = desiredEntries(desired)
    const [{ entries: actual }, ruleset, iptables] = await Promise.all([
      readKernel(this.#programs, this.#name, [...entries.sysctls.keys()]),
      this.#ruleDifferences(),
      desired.iptables === undefined ? [] : this.#iptables.differences(desired.iptables),
    ])
    return [...differences(actual, entries), ...ruleset, ...iptables]
  }

  /** Removes the namespace. In the host's namespace, removes only Skep's devices and rules. */
  async remove(): Promise<void> {
    this.#known = undefined
    this.#refusals = new Refusals()
    this.#udpFlows.doubt()
    if ((await this.#file?.exists()) === false) {
      await this.#file?.remove()
      return
    }
    // Delete the devices explicitly. An open socket can keep a removed namespace alive, and its VXLAN device would then
    // block reuse of the VXLAN ID. The host's end of the uplink goes with the gateway namespace's end.
    const { devices, entries } = await readKernel(this.#programs, this.#name, [])
    const ours = this.#file === undefined ? [...devices].filter(isTunnelDevice) : [...entries.links.keys()]
    await this.#ip(ours.map((name) => `link del ${name}`))
    if (this.#file !== undefined) {
      await this.#file.remove()
      return
    }
    await this.#ruleset.remove()
    await this.#iptables.repair([])
  }

  /** Closes the namespace's file without changing the kernel's state. */
  async close(): Promise<void> {
    await this.#file?.close()
  }

  /** Returns the state of a newly created namespace, without reading the kernel. */
  #startEmpty(): KernelState {
    this.#ruleset.assumeEmpty()
    this.#broadcast.assumeEmpty()
    return { entries: desiredEntries(emptyNamespace), devices: new Set() }
  }

  async #ruleDifferences(): Promise<readonly string[]> {
    return [...(await this.#ruleset.differences()), ...(await this.#broadcast.differences())]
  }

  /** @param refusals collects the optional parts that the kernel refuses. Without it, they fail the change. */
  async #change(known: KnownEntries, desired: DesiredNamespace, refusals?: Refusals): Promise<void> {
    if (this.#isDeviceBack) known.doubtGroups()
    this.#isDeviceBack = false
    const changes = known.advance(desired, this.#absent)
    this.#known = undefined
    if (desired.isIncomplete === true) {
      const isLoaded = await this.#ruleset.exists()
      await this.#execute(
        additionsOf(changes),
        desired.links,
        isLoaded ? undefined : desired.nftables,
        refusals,
      )
      return
    }
    this.#stale.addGone(changes.gone)
    this.#stale.addTargets(desired.targets ?? [])
    await this.#execute(changes, desired.links, desired.nftables, refusals)
    const optional = (part: string, work: Promise<void>) => refusals?.tolerate(part, work) ?? work
    await optional(
      'delete old connections',
      this.#stale.forget().then(() => this.#udpFlows.update(desired)),
    )
    if (desired.broadcast !== undefined)
      await optional('set up broadcast', this.#broadcast.load(desired.broadcast))
    this.#known = known
  }

  /**
   * Runs all steps even if some fail, so that one bad entry does not block the others.
   * @param nftables undefined to leave the rules unchanged.
   */
  async #execute(
    changes: Changes,
    links: readonly DesiredLink[],
    nftables: string | undefined,
    refusals?: Refusals,
  ): Promise<void> {
    const errors: Error[] = []
    const step = (work: Promise<void>) =>
      work.catch((error: unknown) => {
        errors.push(asError(error))
      })
    const run = async (lines: readonly string[], apply: (some: readonly string[]) => Promise<void>) => {
      if (refusals === undefined) return step(apply(lines))
      await step(apply(lines.filter((line) => !isIpv6Change(line))))
      await step(refusals.tolerateIpv6(apply(lines.filter(isIpv6Change))))
    }
    const bridge = (lines: readonly string[]) => this.#batch('bridge', [], lines)
    const batches = ({ ip, rules4, rules6 }: Batches, peers: Promise<void>) => {
      const ofIpv6 = this.#batch('ip', ['-6'], rules6)
      return Promise.all([
        run(ip, (lines) => this.#ip(lines)),
        ...[peers, this.#ip(rules4), refusals?.tolerateIpv6(ofIpv6) ?? ofIpv6].map(step),
      ])
    }
    const { add, remove } = changes
    await run(changes.sysctls, (lines) => this.setSysctls(lines))
    await step(this.#ip(changes.deletedLinks.map((name) => `link del ${name}`)))
    for (const [name, words] of changes.newLinks)
      await step(this.#addLink(name, `${words}${peerWords(links, name)}`))
    await batches(add, refusals?.addPeers(add.bridge, bridge) ?? bridge(add.bridge))
    await run(changes.deviceSysctls, (lines) => this.setSysctls(lines))
    if (nftables !== undefined) await step(this.#ruleset.load(nftables))
    await batches(remove, bridge(remove.bridge))
    // Prefer an error raised by Skep, which has advice for the operator, to the raw failure of a command like `ip`.
    const first = errors.find((error) => !(error instanceof ProgramError)) ?? errors[0]
    if (first !== undefined) throw first
  }

  #ip(lines: readonly string[]): Promise<void> {
    return this.#batch('ip', [], lines)
  }

  async #batch(program: string, options: readonly string[], lines: readonly string[]): Promise<void> {
    if (lines.length === 0) return
    const args = [...inNamespace(this.#name), ...options, '-force', '-batch', '-']
    await this.#programs.run(program, args, `${lines.join('\n')}\n`)
  }

  /**
   * Adds a network device. Runs `ip` in the host's namespace, because a VXLAN device's UDP socket stays in the
   * namespace where the device was created.
   */
  async #addLink(name: string, words: string): Promise<void> {
    const target = this.#name === undefined ? [] : ['netns', this.#name]
    const add = () => this.#programs.run('ip', ['link', 'add', name, ...target, ...words.split(' ')])
    try {
      await add()
    } catch (error) {
      const vxlanId = / vxlan id (\d+) /.exec(words)?.[1]
      if (vxlanId === undefined || !errorText(error).includes('exists')) throw error
      await freeVxlanId(this.#programs, Number(vxlanId), this.#inUse())
      await add()
    }
  }
}

/** Returns the `ip link add` arguments for the other end of a veth pair, or nothing for other links. */
function peerWords(links: readonly DesiredLink[], name: string): string {
  const link = links.find((one) => one.name === name)
  return link?.kind === 'veth' ? ` peer name ${link.peer.name} address ${link.peer.mac} mtu ${link.mtu}` : ''
}
