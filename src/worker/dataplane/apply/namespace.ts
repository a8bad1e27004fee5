import type { Logger } from '../../../env/log.js'
import { asError } from '../../../env/as-error.js'
import { errorText } from '../../../model/errors.js'
import { emptyNamespace, type DesiredNamespace } from '../plan/desired.js'
import {
  additionsOf,
  addressOfHostRoute,
  changesBetween,
  devicesOf,
  differences,
  withoutDevices,
  type Batches,
  type Changes,
} from './compare.js'
import { desiredEntries, type Entries } from './entries.js'
import { ipv6Forwarding, prepareForwarding } from './forwarding.js'
import { Iptables } from './iptables.js'
import { enter, inNamespace, isOurHostDevice, readKernel, type KernelState } from './kernel.js'
import { KnownEntries } from './known-entries.js'
import { NamespaceFile } from './namespace-file.js'
import { ProgramError, type Programs } from './programs.js'
import { refusedOf } from './refusals.js'
import { Ruleset } from './ruleset.js'
import { StaleConnections } from './stale-connections.js'
import { UdpFlows } from './udp-flows.js'
import { freeVxlanId } from './vxlan-owner.js'

/** Runs the `bridge` commands that add forwarding entries for other nodes. */
type AddPeers = (lines: readonly string[]) => Promise<void>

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
  /** The `bridge fdb` commands that failed in the last `repair`, each with its error. */
  #refused: ReadonlyMap<string, string> = new Map()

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

  /** One message for each peer whose forwarding entry the kernel refused. Each repair retries these entries. */
  get refused(): readonly string[] {
    return [...this.#refused.values()].map((reason) => `cannot add the way to another node: ${reason}`)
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
    // Checks that the namespace's file still exists, because containers' interfaces are created through that name.
    if (this.#known !== undefined && !this.#changesIpv6(desired) && (await this.#file?.exists()) !== false) {
      try {
        await this.#change(this.#known, desired, (lines) => this.#batch('bridge', [], lines))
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
    await this.#change(new KnownEntries(actual), desired, (lines) => this.#addPeersAlone(lines))
    if (iptables instanceof Error) {
      // `apply` skips iptables if it knows the kernel's state, so it must not succeed before the rules were added once.
      if (before === undefined) this.#known = undefined
      throw iptables
    }
    if (before === undefined) return ruleset
    return [
      ...(file === 'found' ? [] : [`missing namespace ${this.#name}`]),
      ...differences(
        this.#withoutRefused(actual),
        this.#withoutRefused(withoutDevices(before, this.#absent)),
      ),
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
    this.#refused = new Map()
    this.#udpFlows.doubt()
    if ((await this.#file?.exists()) === false) {
      await this.#file?.remove()
      return
    }
    // Delete the devices explicitly. An open socket can keep a removed namespace alive, and its VXLAN device would then
    // block reuse of the VXLAN ID.
    const { devices, entries } = await readKernel(this.#programs, this.#name, [])
    const ours = this.#file === undefined ? [...devices].filter(isOurHostDevice) : [...entries.links.keys()]
    await this.#ip(ours.map((name) => `link del ${name}`))
    if (this.#file !== undefined) {
      await this.#file.remove()
      return
    }
    const { rules4, rules6 } = changesBetween(entries, desiredEntries(emptyNamespace)).remove
    await this.#batches({ ip: [], bridge: [], rules4, rules6 })
    await this.#ruleset.remove()
    await this.#iptables.repair([])
  }

  /** Closes the namespace's file without changing the kernel's state. */
  async close(): Promise<void> {
    await this.#file?.close()
  }

  /** Whether IPv6 was switched on or off. Only `repair` updates iptables and prepares the host for forwarding. */
  #changesIpv6({ sysctls }: DesiredNamespace): boolean {
    return this.#known?.entries.sysctls.has(ipv6Forwarding) !== ipv6Forwarding in sysctls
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

  async #addPeersAlone(lines: readonly string[]): Promise<void> {
    const refused = await refusedOf(lines, (some) => this.#batch('bridge', [], some))
    for (const [line, error] of refused)
      if (!this.#refused.has(line)) this.#log.warn({ error }, 'dataplane: left out a peer')
    this.#refused = refused
  }

  /** Omits the forwarding entries that the kernel refused, so that they are not reported as drift. */
  #withoutRefused(entries: Entries): Entries {
    const lines = [...this.#refused.keys()]
    const others = [...entries.forwarding].filter(([key]) => !lines.some((line) => line.includes(` ${key} `)))
    return { ...entries, forwarding: new Map(others) }
  }

  async #change(known: KnownEntries, desired: DesiredNamespace, addPeers: AddPeers): Promise<void> {
    if (this.#isDeviceBack) known.doubtGroups()
    this.#isDeviceBack = false
    const changes = known.advance(desired, this.#absent)
    this.#known = undefined
    if (desired.isIncomplete === true) {
      const isLoaded = await this.#ruleset.exists()
      await this.#execute(additionsOf(changes), isLoaded ? undefined : desired.nftables, addPeers)
      return
    }
    this.#stale.addGone(changes.gone)
    this.#stale.addTargets(desired.targets ?? [])
    await this.#execute(changes, desired.nftables, addPeers)
    await this.#udpFlows.update(desired)
    if (desired.broadcast !== undefined) await this.#broadcast.load(desired.broadcast)
    this.#known = known
  }

  /**
   * Runs all steps even if some fail, so that one bad entry does not block the others.
   * @param nftables undefined to leave the rules unchanged.
   */
  async #execute(changes: Changes, nftables: string | undefined, addPeers: AddPeers): Promise<void> {
    const errors: Error[] = []
    const step = (work: Promise<void>) =>
      work.catch((error: unknown) => {
        errors.push(asError(error))
      })
    await step(this.setSysctls(changes.sysctls))
    await step(this.#ip(changes.deletedLinks.map((name) => `link del ${name}`)))
    for (const [name, words] of changes.newLinks) await step(this.#addLink(name, words))
    await Promise.all([
      step(this.#batches({ ...changes.add, bridge: [] })),
      step(addPeers(changes.add.bridge)),
    ])
    await step(this.setSysctls(changes.deviceSysctls))
    if (nftables !== undefined) await step(this.#ruleset.load(nftables))
    await step(this.#batches(changes.remove))
    await step(this.#stale.forget())
    // Prefer an error raised by Skep, which has advice for the operator, to the raw failure of a command like `ip`.
    const first = errors.find((error) => !(error instanceof ProgramError)) ?? errors[0]
    if (first !== undefined) throw first
  }

  async #batches({ ip, bridge, rules4, rules6 }: Batches): Promise<void> {
    const done = await Promise.allSettled([
      this.#ip(ip),
      this.#batch('bridge', [], bridge),
      this.#ip(rules4),
      this.#batch('ip', ['-6'], rules6),
    ])
    for (const result of done) if (result.status === 'rejected') throw result.reason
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
