import { isDeepStrictEqual } from 'node:util'
import type { Logger } from '../../../env/log.js'
import { asError } from '../../../env/as-error.js'
import { sysctlEntry, type Link, type KernelOperation } from '../netlink/entries.js'
import type { DesiredNamespace } from '../plan/desired.js'
import { pickAdditions, listDifferences, withoutDevices, type Changes } from './compare.js'
import { desiredEntries, indexSysctls, type Entries } from './entries.js'
import { prepareForwarding } from './forwarding.js'
import { Iptables } from './iptables.js'
import {
  changeAll,
  isTunnelDevice,
  KernelError,
  readKernel,
  type Kernel,
  type KernelState,
} from './kernel.js'
import { KnownEntries } from './known-entries.js'
import { NamespaceFile } from './namespace-file.js'
import { CommandError } from './command-runner.js'
import { Refusals } from './refusals.js'
import { Ruleset } from './ruleset.js'
import { StaleConnections } from './stale-connections.js'
import { UdpFlows } from './udp-flows.js'
import { freeVxlanId } from './vxlan-owner.js'

/**
 * The state that skepd has applied to a namespace. The kernel watchers in `watch/` use it to tell skepd's own changes
 * from those of other processes.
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
 * the operations that differ; `repair` reads the kernel first. Calls must not overlap.
 */
export class Namespace {
  readonly stale: StaleConnections
  readonly #name: string | undefined
  readonly #kernel: Kernel
  readonly #log: Logger
  readonly #inUse: () => ReadonlySet<string>
  /** Undefined for the host's namespace. */
  readonly #file: NamespaceFile | undefined
  readonly #ruleset: Ruleset
  readonly #udpFlows: UdpFlows
  readonly #broadcast: Ruleset
  readonly #iptables: Iptables
  /** The kernel's expected state after the operations run so far. Undefined if it must be read again. */
  #known: KnownEntries | undefined
  /** Devices that the desired state refers to, but that no longer exist because their containers have exited. */
  #absent = new Set<string>()
  /** True if a missing device has reappeared. Its entries must be re-added, even if the desired state is the same. */
  #isDeviceBack = false
  /** The optional settings, such as a peer or IPv6, that the kernel refused in the last `repair`. */
  #refusals = new Refusals()
  /** The iptables rules of the last `repair`. */
  #iptablesRules: DesiredNamespace['iptables']

  /**
   * @param name undefined for the host's namespace.
   * @param inUse returns the namespace names of all overlay networks that are in use on this node.
   */
  constructor(
    name: string | undefined,
    kernel: Kernel,
    log: Logger,
    inUse: () => ReadonlySet<string> = () => new Set(),
  ) {
    this.#inUse = inUse
    this.#name = name
    this.#kernel = kernel
    this.#log = log
    this.#file = name === undefined ? undefined : new NamespaceFile(name, kernel)
    this.#ruleset = new Ruleset(name, kernel, log)
    this.#udpFlows = new UdpFlows(name, kernel)
    this.stale = new StaleConnections(name, kernel)
    this.#broadcast = new Ruleset(name, kernel, log, 'ip skep')
    this.#iptables = new Iptables(kernel)
  }

  get applied(): Applied {
    return {
      entries: this.#known?.entries,
      transactions: this.#ruleset.transactions + this.#broadcast.transactions,
    }
  }

  /** Marks the nftables state as unknown, so that the next change reloads the tables completely. */
  invalidateRules(): void {
    this.#ruleset.invalidate()
    this.#broadcast.invalidate()
    this.#udpFlows.invalidate()
  }

  /** Whether the desired state refers to this device, but the device does not exist in the kernel. */
  lacks(device: string): boolean {
    return this.#absent.has(device)
  }

  /**
   * One message for each optional setting that the kernel refused, such as a peer or IPv6. Each repair retries them.
   */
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
  dropDevice(device: string): void {
    this.#known?.dropDevice(device)
  }

  /** @param settings values by key, such as `net.ipv4.ip_forward` → `1`. */
  setSysctls(settings: ReadonlyMap<string, string>): Promise<void> {
    const entries = [...settings].map(([key, value]) => sysctlEntry(key, value))
    return changeAll(
      this.#kernel,
      this.#name,
      entries.map((entry) => ({ verb: 'set', entry })),
    )
  }

  async apply(desired: DesiredNamespace): Promise<void> {
    // Only `repair` updates iptables and prepares the host for forwarding.
    const isKnown = isDeepStrictEqual(this.#iptablesRules, desired.iptables)
    // Checks that the namespace's file still exists, because containers' interfaces are created through that name.
    if (this.#known !== undefined && isKnown && this.#file?.exists() !== false) {
      try {
        await this.#change(this.#known, desired)
        return
      } catch (error) {
        if (!isRefusal(error)) throw error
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
    const managed = indexSysctls(before ?? new Map())
    const sysctls = new Set([...indexSysctls(planned).keys(), ...managed.keys()])
    const [{ entries: actual, devices }, ruleset] =
      file === 'created'
        ? [this.#startEmpty(), []]
        : await Promise.all([readKernel(this.#kernel, this.#name, [...sysctls]), this.#ruleDifferences()])
    const used = [...planned.values()].flatMap(({ kind, device }) =>
      kind === 'sysctl' ? [] : (device ?? []),
    )
    const created = desired.links.map(({ name }) => name)
    this.#absent = new Set(used.filter((device) => !devices.has(device) && !created.includes(device)))
    if (ruleset.length > 0) this.invalidateRules()
    if (desired.iptables !== undefined) {
      const unmanaged = new Map([...indexSysctls(actual)].filter(([key]) => !managed.has(key)))
      await prepareForwarding(this.#kernel, this.#iptables, unmanaged)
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
    const drift = before && listDifferences(accepted(actual), accepted(withoutDevices(before, this.#absent)))
    this.#refusals = refusals
    if (iptables instanceof Error) {
      // If this was the first repair, forget the kernel's state, so that the next `apply` repairs again. Otherwise it
      // would skip iptables and report success, although the rules were never added.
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
    if (this.#file?.exists() === false) return [`missing namespace ${this.#name}`]
    const entries = desiredEntries(desired)
    const [{ entries: actual }, ruleset, iptables] = await Promise.all([
      readKernel(this.#kernel, this.#name, [...indexSysctls(entries).keys()]),
      this.#ruleDifferences(),
      desired.iptables === undefined ? [] : this.#iptables.differences(desired.iptables),
    ])
    return [...listDifferences(actual, entries), ...ruleset, ...iptables]
  }

  /** Removes the namespace. In the host's namespace, removes only Skep's devices and rules. */
  async remove(): Promise<void> {
    this.#known = undefined
    this.#refusals = new Refusals()
    this.#udpFlows.invalidate()
    if (this.#file?.exists() === false) {
      await this.#file?.remove()
      return
    }
    // Delete the devices explicitly. An open socket can keep a removed namespace alive, and its VXLAN device would then
    // block reuse of the VXLAN ID. The host's end of the veth pair to the gateway namespace needs no deletion, because
    // it disappears with the other end.
    const { devices, entries } = await readKernel(this.#kernel, this.#name, [])
    const links = [...entries.values()].flatMap((entry) => (entry.kind === 'link' ? entry.device : []))
    for (const name of this.#file === undefined ? [...devices].filter(isTunnelDevice) : links)
      await this.#kernel.deleteLink(this.#name, name)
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
    return { entries: new Map(), devices: new Set() }
  }

  async #ruleDifferences(): Promise<readonly string[]> {
    return [...(await this.#ruleset.differences()), ...(await this.#broadcast.differences())]
  }

  /** @param refusals collects the optional settings that the kernel refuses. If it is absent, any refusal throws. */
  async #change(known: KnownEntries, desired: DesiredNamespace, refusals?: Refusals): Promise<void> {
    if (this.#isDeviceBack) known.invalidateGroups()
    this.#isDeviceBack = false
    const changes = known.advance(desired, this.#absent)
    this.#known = undefined
    const rules = new Map([[this.#ruleset, desired.nftables]])
    const optional = (part: string, work: Promise<void>) => refusals?.tolerate(part, work) ?? work
    // The managers have not sent the network state yet. Only add entries, and keep an earlier skepd's rules, because
    // running containers may still depend on them.
    if (desired.isIncomplete === true) {
      if (await this.#ruleset.exists()) rules.clear()
      await this.#execute(pickAdditions(changes), rules, refusals)
      await optional('delete old connections', this.stale.forget(undefined))
      return
    }
    // The broadcast rules need their own transaction only if the kernel may refuse them.
    if (desired.broadcast !== undefined && refusals === undefined && this.refused.length === 0)
      rules.set(this.#broadcast, desired.broadcast)
    await this.#execute(changes, rules, refusals)
    await optional(
      'delete old connections',
      this.stale.forget(desired.addressUse).then(() => this.#udpFlows.update(desired)),
    )
    if (desired.broadcast !== undefined)
      await optional('set up broadcast', this.#broadcast.load(desired.broadcast))
    this.#known = known
  }

  /**
   * Runs all steps even if some fail, so that one bad entry does not block the others.
   * @param rules the text of each nftables table to load.
   */
  async #execute(changes: Changes, rules: ReadonlyMap<Ruleset, string>, refusals?: Refusals): Promise<void> {
    const errors: Error[] = []
    const step = (work: Promise<void>) =>
      work.catch((error: unknown) => {
        errors.push(asError(error))
      })
    const change = async (operations: readonly KernelOperation[]) => {
      for (const [operation, error] of await this.#kernel.change(this.#name, operations))
        if (refusals?.accept(operation, error) !== true) errors.push(error)
    }
    await step(change(changes.prepare))
    for (const name of changes.deletedLinks) await step(this.#kernel.deleteLink(this.#name, name))
    for (const link of changes.newLinks) await step(this.#addLink(link))
    await step(change(changes.add))
    await step(Ruleset.loadAll(rules))
    await step(change(changes.remove))
    // Prefer an error raised by Skep, which has a remedy for the operator, to the raw refusal of the kernel.
    const first = errors.find((error) => !isRefusal(error)) ?? errors[0]
    if (first !== undefined) throw first
  }

  async #addLink(link: Link): Promise<void> {
    try {
      await this.#kernel.addLink(this.#name, link)
    } catch (error) {
      if (link.kind !== 'vxlan' || !(error instanceof KernelError) || error.code !== 'EEXIST') throw error
      await freeVxlanId(this.#kernel, link.vxlanId, this.#inUse())
      await this.#kernel.addLink(this.#name, link)
    }
  }
}

const isRefusal = (error: unknown) => error instanceof KernelError || error instanceof CommandError
