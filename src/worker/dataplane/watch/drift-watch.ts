import { existsSync } from 'node:fs'
import type { Env } from '../../../env/env.js'
import { errorText } from '../../../model/errors.js'
import { Iptables } from '../apply/iptables.js'
import { namespacePath } from '../apply/kernel.js'
import type { Applied, Namespace } from '../apply/namespace.js'
import type { CommandRunner } from '../apply/command-runner.js'
import { hostPart, type PartObserver, type Parts } from '../parts.js'
import type { DesiredNamespace } from '../plan/desired.js'
import { readNftablesRules } from '../apply/user-nftables.js'
import type { UserRules } from '../user-rules/rule.js'
import { LegacyIptables } from './legacy-iptables.js'
import { NamespaceWatch, type ChangeTopic } from './namespace-watch.js'
import { Throttle, type ThrottleOptions } from './throttle.js'

/** Interval of the sweep, which retries failed updates and polls for changes that the kernel does not report. */
const sweepMs = 5_000
const legacyIptablesMs = 400
/** Interval between full drift checks, which catch missed notifications. Each check covers one namespace. */
const fullComparisonMs = 300_000
/**
 * Maximum number of network namespaces to poll per sweep. If there are more, they take turns. A namespace is polled if
 * its last update failed, kernel notifications are unavailable, or the managers have not sent its configuration yet.
 */
const partsAtOnce = 20

/** Rate limit for checking notifications. It is high, because a check runs no command and reads only what changed. */
const judging: ThrottleOptions = { delayMs: 50, burst: 1, perSecond: 1000 }
/** Rate limit for repairs. If another process keeps undoing them, they slow down to one per `sweepMs`. */
const repairing: ThrottleOptions = { delayMs: 0, burst: 10, perSecond: 1000 / sweepMs }
/** Rate limit for restoring sysctls, which is cheap. On some hosts, udev changes them for each new interface. */
const restoringSysctls: ThrottleOptions = { delayMs: 0, burst: 10, perSecond: 2 }
const checkingIptables: ThrottleOptions = { delayMs: 50, burst: 10, perSecond: 2 }
const readingHost: ThrottleOptions = { delayMs: 100, burst: 5, perSecond: 1000 / sweepMs }

/** The operations that `DriftWatch` triggers. `DriftWatch` logs their failures. */
export interface DriftTarget {
  parts(): Pick<Parts, 'apply' | 'between' | 'noteRepairs' | 'repair' | 'failures' | 'refused'>
  /** IDs of the network namespaces that should exist: the host's, and one per network. */
  partIds(): readonly string[]
  /** Rereads the host's addresses, checks firewalld, and reapplies the configuration that depends on them. */
  refreshHost(): Promise<void>
  /** Receives the user's current rules for forwarded packets. @param rules undefined if `iptables` has failed. */
  setUserRules(rules: UserRules | undefined): Promise<void>
  /** Runs the data plane's other periodic maintenance, such as checking that the IPv6 proxy is still running. */
  maintain(): Promise<void>
}

/**
 * The kind of drift to repair. `anything` compares the whole namespace with its desired state. That is slow on a large
 * host, so firewall rules and sysctls have faster repairs of their own. Each kind is rate-limited separately, so a
 * process that keeps changing sysctls, for example, does not delay firewall repairs.
 */
type Damage = 'nftables' | 'iptables' | 'sysctls' | 'anything'

interface WatchedPart {
  readonly watch: NamespaceWatch
  readonly judge: Throttle
  readonly repairs: Readonly<Record<Damage, Throttle>>
  /** The fields of the namespace's latest desired state that the drift checks need. */
  desired: Pick<DesiredNamespace, 'iptables' | 'isIncomplete'>
}

/**
 * Detects and repairs drift: changes that other processes make to Skep's routes, devices, firewall rules or sysctls. It
 * reacts to the kernel's notifications, and polls for what the kernel does not report. Each watched network namespace
 * is called a part. See `DESIGN.md` in this directory.
 */
export class DriftWatch implements PartObserver {
  readonly #env: Env
  readonly #target: DriftTarget
  readonly #runner: CommandRunner
  readonly #iptables: Iptables
  readonly #legacy = new LegacyIptables()
  readonly #watched = new Map<string, WatchedPart>()
  /** IDs of the namespaces for which subscribing to kernel notifications failed. Used to log that only once. */
  readonly #unwatchable = new Set<string>()
  readonly #iptablesCheck: Throttle
  readonly #hostRead: Throttle
  readonly #timers = new Map<string, () => void>()
  #pollOffset = 0
  #compareCount = 0
  #isClosed = false

  constructor(env: Env, runner: CommandRunner, target: DriftTarget) {
    this.#env = env
    this.#target = target
    this.#runner = runner
    this.#iptables = new Iptables(runner)
    this.#iptablesCheck = this.#throttle(checkingIptables, () => this.#checkIptables())
    this.#hostRead = this.#throttle(readingHost, () => target.refreshHost())
  }

  start(): void {
    this.#repeat('sweep', 0, sweepMs, () => this.#sweep())
    this.#repeat('comparison', fullComparisonMs, fullComparisonMs, () => this.#compareNext())
  }

  /** Schedules a refresh of the host's addresses. Call it when they may have changed. */
  invalidateHost(): void {
    this.#hostRead.request()
  }

  observe(id: string, { name, iptables, isIncomplete }: DesiredNamespace, { transactions }: Applied): void {
    if (this.#isClosed) return
    try {
      if (this.#watched.get(id)?.watch.isCurrent === false) this.forget(id)
      const path = name === undefined ? undefined : namespacePath(name)
      if (!this.#watched.has(id) && (path === undefined || existsSync(path)))
        this.#open(id, path, transactions)
    } catch (error) {
      if (!this.#unwatchable.has(id)) {
        const fields = { networkId: id, error: errorText(error) }
        this.#env.log.warn(fields, "dataplane: cannot get the kernel's notifications; polling instead")
      }
      this.#unwatchable.add(id)
    }
    const part = this.#watched.get(id)
    if (part === undefined) return
    part.desired = { ...(iptables && { iptables }), isIncomplete: isIncomplete === true }
    // We detect nftables changes by other processes by comparing our own transaction count with the kernel's. The
    // kernel does not report no-op transactions, so one of ours could hide a later outside change. Check now to resync
    // the two counts.
    part.judge.request()
  }

  forget(id: string): void {
    const part = this.#watched.get(id)
    part?.watch.close()
    part?.judge.stop()
    for (const repair of Object.values(part?.repairs ?? {})) repair.stop()
    this.#watched.delete(id)
    this.#unwatchable.delete(id)
  }

  close(): void {
    this.#isClosed = true
    for (const cancel of this.#timers.values()) cancel()
    this.#iptablesCheck.stop()
    this.#hostRead.stop()
    for (const id of this.#watched.keys()) this.forget(id)
  }

  #open(id: string, path: string | undefined, transactions: number): void {
    this.#watched.set(id, {
      watch: new NamespaceWatch(path, transactions, (topic) => this.#onChange(id, topic)),
      judge: this.#throttle(judging, () => this.#judge(id, 'notified')),
      repairs: {
        nftables: this.#throttle(repairing, () => this.#reloadRules(id)),
        iptables: this.#throttle(repairing, () => this.#restore(id, () => this.#restoreIptables(id))),
        sysctls: this.#throttle(restoringSysctls, () =>
          this.#restore(id, (namespace) => this.#restoreSysctls(id, namespace)),
        ),
        anything: this.#throttle(repairing, () => this.#target.parts().repair([id])),
      },
      desired: {},
    })
    if (id !== hostPart) return
    this.invalidateHost()
    // DOCKER-USER may have changed between the first plan and this subscription.
    this.#iptablesCheck.request()
    this.#findLegacyTables()
  }

  #onChange(id: string, topic: ChangeTopic): void {
    if (topic === 'own') this.#watched.get(id)?.judge.request()
    else if (topic === 'iptables') this.#iptablesCheck.request()
    else this.invalidateHost()
  }

  /**
   * Checks a network namespace for drift, and requests the necessary repairs.
   * @param changes `notified` checks only state for which the kernel sends notifications. `silent` checks the rest too.
   */
  async #judge(id: string, changes: 'notified' | 'silent'): Promise<void> {
    await this.#target.parts().between(id, ({ applied }) => {
      const watch = this.#watched.get(id)?.watch
      if (watch === undefined) return
      try {
        if (changes === 'silent' && !watch.isCurrent) {
          this.#invalidate(id, 'anything', 'the name of the namespace')
          return
        }
        if (watch.hasForeignRules(applied)) this.#invalidate(id, 'nftables')
        const reason = watch.findDrift(applied)
        if (watch.hasForeignSysctls(applied, changes)) this.#invalidate(id, 'sysctls')
        if (reason === undefined) return
        this.#invalidate(id, 'anything', reason)
        // The reason may be lost notifications, among them one about the user's rules.
        if (id === hostPart) this.#iptablesCheck.request()
      } catch (error) {
        this.#invalidate(id, 'anything', errorText(error))
      }
    })
  }

  #invalidate(id: string, damage: Damage, reason: string = damage): void {
    this.#env.log.debug({ networkId: id, reason }, 'dataplane: suspecting drift')
    this.#watched.get(id)?.repairs[damage].request()
  }

  async #reloadRules(id: string): Promise<void> {
    const parts = this.#target.parts()
    await parts.between(id, (namespace) => namespace.invalidateRules())
    await parts.apply([id])
    parts.noteRepairs(id, ['changed nftables rules'])
  }

  /** @param work performs the repair and returns the differences that it fixed. */
  async #restore(id: string, work: (namespace: Namespace) => Promise<readonly string[]>): Promise<void> {
    const parts = this.#target.parts()
    try {
      parts.noteRepairs(id, (await parts.between(id, work)) ?? [])
    } catch (error) {
      // Fall back to a full repair of the namespace. If that fails too, it reports the error and is retried.
      this.#invalidate(id, 'anything', errorText(error))
    }
  }

  async #restoreIptables(id: string): Promise<readonly string[]> {
    // The namespace may have stopped being watched while this repair was queued.
    const desired = this.#watched.get(id)?.desired.iptables
    if (desired === undefined) return []
    const found = await this.#iptables.repair(desired)
    // firewalld may have restarted. With its iptables backend, this is the only sign of that.
    this.invalidateHost()
    // Discard the cached hash of the iptables-legacy rules, which predates the repair. If another process broke the
    // rules in the same way again, the hash would match and we would miss it.
    this.#legacy.invalidate()
    return found
  }

  async #restoreSysctls(id: string, namespace: Namespace): Promise<readonly string[]> {
    const changed =
      this.#watched.get(id)?.watch.changedSysctls(namespace.applied) ?? new Map<string, string>()
    await namespace.setSysctls(changed)
    return [...changed].map(([key, value]) => `changed sysctl ${key} ${value}`)
  }

  async #checkIptables(): Promise<void> {
    const host = this.#watched.get(hostPart)
    if (host?.desired.iptables === undefined) return
    // If iptables fails, treat that as drift. The repair then reports the error and is retried.
    const [differences, ofNftables] = await Promise.all([
      this.#iptables.differences(host.desired.iptables).catch(() => undefined),
      readNftablesRules(this.#runner),
    ])
    if (differences === undefined || differences.length > 0) this.#invalidate(hostPart, 'iptables')
    await this.#target.setUserRules(differences && [...this.#iptables.userRules, ...ofNftables])
  }

  #findLegacyTables(): void {
    const legacy = this.#legacy
    legacy.findTables()
    if (!legacy.isUsed || this.#timers.has('legacy')) return
    this.#repeat('legacy', 0, legacyIptablesMs, async () => {
      if (legacy.hasChanged()) this.#iptablesCheck.request()
    })
  }

  async #sweep(): Promise<void> {
    const parts = this.#target.parts()
    const ids = this.#target.partIds()
    const refusing = new Set(parts.refused.map(({ networkId }) => networkId))
    // Include the failed namespaces explicitly: one that we failed to delete needs a retry, but is no longer in `ids`.
    const polled = [...new Set([...ids, ...parts.failures.keys()])].filter(
      (id) =>
        this.#watched.get(id)?.desired.isIncomplete !== false || parts.failures.has(id) || refusing.has(id),
    )
    if (this.#watched.has(hostPart)) this.#findLegacyTables()
    else if (ids.length > 0) this.invalidateHost()
    for (const id of this.#watched.keys()) void this.#judge(id, 'silent')
    const networks = polled.filter((id) => id !== hostPart)
    const from = this.#pollOffset < networks.length ? this.#pollOffset : 0
    this.#pollOffset = from + partsAtOnce
    const due = [...networks.slice(from, this.#pollOffset), ...polled.filter((id) => id === hostPart)]
    await Promise.all([parts.repair(due), this.#target.maintain()])
  }

  /** Runs a full drift check on one namespace. Calls alternate between the host and the next overlay network. */
  async #compareNext(): Promise<void> {
    const ids = this.#target.partIds()
    if (ids.length === 0) return
    const networks = ids.filter((id) => id !== hostPart)
    const count = this.#compareCount++
    const id = (count % 2 === 0 ? networks[(count / 2) % networks.length] : undefined) ?? hostPart
    if (id === hostPart) this.invalidateHost()
    await this.#target.parts().repair([id])
  }

  #throttle(options: ThrottleOptions, work: () => Promise<unknown>): Throttle {
    return new Throttle(this.#env, options, () => this.#logFailure(work))
  }

  #repeat(name: string, delayMs: number, pauseMs: number, work: () => Promise<void>): void {
    if (this.#isClosed) return
    const run = () => void this.#logFailure(work).then(() => this.#repeat(name, pauseMs, pauseMs, work))
    this.#timers.set(name, this.#env.after(delayMs, run))
  }

  async #logFailure(work: () => Promise<unknown>): Promise<void> {
    try {
      await work()
    } catch (error) {
      this.#env.log.warn({ error: errorText(error) }, 'dataplane: cannot repair the network; retrying')
    }
  }
}
