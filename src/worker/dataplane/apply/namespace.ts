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
import { prepareForwarding } from './forwarding.js'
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

/** Runs the lines for `bridge` that add ways to other nodes. */
type AddPeers = (lines: readonly string[]) => Promise<void>

/** The state that skepd has applied to a namespace. `watch/` uses it to recognize skepd's own changes. */
export interface Applied {
  /** Undefined after a failure, and before the first complete plan. */
  readonly entries: Entries | undefined
  /** Number of nftables transactions on Skep's tables so far. */
  readonly transactions: number
}

/**
 * Brings one network namespace to what is wanted. It remembers what it did last, so that a change costs only the
 * commands that differ; `repair` looks at the kernel. Calls must not overlap.
 */
export class Namespace {
  readonly #name: string | undefined
  readonly #programs: Programs
  readonly #log: Logger
  readonly #inUse: () => ReadonlySet<string>
  /** Undefined for the host's own. */
  readonly #file: NamespaceFile | undefined
  readonly #ruleset: Ruleset
  readonly #udpFlows: UdpFlows
  readonly #stale: StaleConnections
  readonly #broadcast: Ruleset
  readonly #iptables: Iptables
  /** What the kernel has, by our last commands. Undefined: it must be asked. */
  #known: KnownEntries | undefined
  /** Devices that the last plan named but the kernel lacks: those of containers that ended. */
  #absent = new Set<string>()
  /** One of them exists again, so unchanged groups may lack their entries. */
  #isDeviceBack = false
  /** Lines for `bridge` that failed in the last repair, with the reason. Each leads to one other node. */
  #refused: ReadonlyMap<string, string> = new Map()

  /**
   * @param name undefined: the host's own.
   * @param inUse names of all namespaces of open networks.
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

  /** Makes the next change load the nftables tables whole. */
  doubtRules(): void {
    this.#ruleset.doubt()
    this.#broadcast.doubt()
    this.#udpFlows.doubt()
  }

  /** Whether a device that the plan names does not exist. */
  lacks(device: string): boolean {
    return this.#absent.has(device)
  }

  /** Ways to other nodes that the kernel refused, one sentence each. Each repair tries them again. */
  get refused(): readonly string[] {
    return [...this.#refused.values()].map((reason) => `cannot add the way to another node: ${reason}`)
  }

  /** A device was made since the kernel was read. */
  expect(device: string): void {
    if (this.#absent.delete(device)) this.#isDeviceBack = true
  }

  /** skepd has deleted the interface of a container with these addresses. Later plans must not name it. */
  dropDevice(device: string, addresses: readonly string[]): void {
    this.#known?.dropDevice(device)
    this.#stale.addGone(addresses)
  }

  /** @param settings such as `net.ipv4.ip_forward=1`. */
  async setSysctls(settings: readonly string[]): Promise<void> {
    if (settings.length === 0) return
    await this.#programs.run(...enter(this.#name, 'sysctl', ['-q', '-w', ...settings]))
  }

  async apply(desired: DesiredNamespace): Promise<void> {
    // Somebody may have deleted the name since, and a container's interface is made by it.
    if (this.#known !== undefined && (await this.#file?.exists()) !== false) {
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

  /** Reads the kernel and repairs it. @returns what differed from what was applied last. */
  async repair(desired: DesiredNamespace): Promise<readonly string[]> {
    const before = this.#known?.entries
    const file = (await this.#file?.ensure()) ?? 'found'
    const planned = desiredEntries(desired)
    const sysctls = new Set([...planned.sysctls.keys(), ...(before?.sysctls.keys() ?? [])])
    const [{ entries: actual, devices }, ruleset] =
      file === 'created'
        ? [this.#startEmpty(), []]
        : await Promise.all([readKernel(this.#programs, this.#name, [...sysctls]), this.#ruleDifferences()])
    // Nothing is known of the rules that an earlier skepd loaded.
    if (before === undefined) this.#stale.addTargets([...actual.routes.keys()].flatMap(addressOfHostRoute))
    this.#absent = new Set(
      [...devicesOf(planned)].filter((device) => !devices.has(device) && !planned.links.has(device)),
    )
    if (ruleset.length > 0) this.doubtRules()
    if (desired.iptables !== undefined && before === undefined) {
      await prepareForwarding(this.#programs, this.#iptables, actual.sysctls)
    }
    const iptables = desired.iptables === undefined ? [] : await this.#iptables.repair(desired.iptables)
    await this.#change(new KnownEntries(actual), desired, (lines) => this.#addPeersAlone(lines))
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

  /** What `repair` would find. */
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

  /** Removes what is ours. */
  async remove(): Promise<void> {
    this.#known = undefined
    this.#refused = new Map()
    this.#udpFlows.doubt()
    if ((await this.#file?.exists()) === false) {
      await this.#file?.remove()
      return
    }
    // The devices go first: a socket keeps a namespace alive, and a VXLAN device in it would keep its id.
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

  /** Leaves the kernel as it is. */
  async close(): Promise<void> {
    await this.#file?.close()
  }

  /** A new namespace need not be read. */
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

  /** A refused entry is missing, but nobody has deleted it. */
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
   * All steps are tried, because one wrong entry must not keep others out.
   * @param nftables undefined: they stay.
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
    // An error with advice for the operator says more than a program's.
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

  /** A device is made from the host's namespace, where a VXLAN device then has its socket. */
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
