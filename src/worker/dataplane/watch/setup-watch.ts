import { isDeepStrictEqual } from 'node:util'
import type { Env } from '../../../env/env.js'
import { groupBy } from '../../../env/group-by.js'
import { SerialQueue } from '../../../env/serial-queue.js'
import { errorText } from '../../../model/errors.js'
import type { DataPathNetwork } from '../../../model/networks/data-path.js'
import { proxyNetwork } from '../../../model/services/sites.js'
import { changeAll, type Kernel } from '../apply/kernel.js'
import { getNamespaceName } from '../interface.js'
import type { LocalEndpoint } from '../local-endpoint.js'
import { namespaceAt } from '../namespace-at.js'
import { sysctlEntry } from '../netlink/entries.js'
import { NetlinkSocket } from '../netlink/socket.js'
import type { ContainerSetup, ContainerSetups } from '../plan/container-setup.js'
import { listProxyArpSettings } from '../plan/overlay-uplink.js'
import { parseSetup } from './setup-listing.js'
import { Throttle, type ThrottleOptions } from './throttle.js'

/** The `RTNLGRP_…` multicast groups for links, IPv4 addresses and routes, and IPv6 addresses. */
const groups = [1, 5, 7, 9]
/** Each container has its own limit, so one that keeps changing delays no other. */
const reading: ThrottleOptions = { delayMs: 50, burst: 40, perSecond: 1 }
/** How often to look for a namespace that the engine has yet to create. Later, only `update` looks. */
const maxMisses = 40
/** The pause after a listing that was too large, such as that of a BGP router. */
const tooLargeMs = 60_000

export interface SetupTarget {
  endpoints(): readonly LocalEndpoint[]
  readonly networks: ReadonlyMap<string, DataPathNetwork>
  /** Applies the plans that depend on these endpoints' setups. Resolves to false if plans cannot use them yet. */
  apply(endpoints: readonly LocalEndpoint[]): Promise<boolean>
}

interface Sandbox {
  readonly throttle: Throttle
  readonly reads: SerialQueue
  socket?: NetlinkSocket | undefined
  inode?: number | undefined
  misses: number
  pausedUntilMs: number
}

/** Follows the addresses and routes that containers set up themselves. See `plan/container-setup.ts`. */
export class SetupWatch {
  readonly #env: Env
  readonly #kernel: Kernel
  readonly #target: SetupTarget
  readonly #sandboxes = new Map<string, Sandbox>()
  #setups: ContainerSetups = new Map()
  /** The setups whose routes are in the kernel, and whose container gets answers to its ARP requests. */
  readonly #answered = new WeakSet<ContainerSetup>()
  #readings = 0
  #isClosed = false

  constructor(env: Env, kernel: Kernel, target: SetupTarget) {
    this.#env = env
    this.#kernel = kernel
    this.#target = target
  }

  /** Keeps its identity until a setup changes. */
  get setups(): ContainerSetups {
    return this.#setups
  }

  /** Starts watching new containers, and forgets those that have left. */
  update(): void {
    const endpoints = this.#isClosed ? [] : this.#listEndpoints()
    const paths = new Set(endpoints.map(({ sandbox }) => sandbox))
    for (const [path, { throttle, socket }] of this.#sandboxes) {
      if (paths.has(path)) continue
      throttle.stop()
      socket?.close()
      this.#sandboxes.delete(path)
    }
    for (const id of this.#setups.keys())
      if (!endpoints.some((one) => one.id === id)) this.#set(id, undefined)
    for (const path of paths) {
      if (this.#sandboxes.has(path)) continue
      const throttle = new Throttle(this.#env, reading, () => this.#refresh(path))
      this.#sandboxes.set(path, { throttle, reads: new SerialQueue(), misses: 0, pausedUntilMs: 0 })
      throttle.request()
    }
  }

  /** Catches up on what no notification reports. A socket would keep the namespace of an ended container alive. */
  async maintain(): Promise<void> {
    for (const [path, { throttle, socket, inode }] of this.#sandboxes)
      if (namespaceAt(path) !== inode || (socket === undefined && inode !== undefined)) throttle.request()
    await this.applyRoutes()
  }

  /** Reads all containers at once. Never rejects. */
  async refreshAll(): Promise<void> {
    this.update()
    for (const path of this.#sandboxes.keys()) await this.#refresh(path)
  }

  /**
   * Applies the routes that lead through peers, and only then answers their containers' ARP requests for those peers.
   * Otherwise the first packets would take the usual way out, past a VPN.
   */
  async applyRoutes(): Promise<void> {
    if (this.#setups.size === 0) return
    const waiting = this.#listEndpoints().flatMap((endpoint) => {
      const setup = this.#setups.get(endpoint.id)
      return setup?.routes.length && !this.#answered.has(setup) ? { ...endpoint, setup } : []
    })
    if (waiting.length === 0 || !(await this.#target.apply(waiting))) return
    for (const [networkId, members] of groupBy(waiting, (endpoint) => endpoint.networkId)) {
      const settings = members.flatMap(({ device }) => listProxyArpSettings(device))
      const operations = settings.map((setting) => ({ verb: 'set', entry: sysctlEntry(...setting) }) as const)
      await changeAll(this.#kernel, getNamespaceName(networkId), operations)
      for (const { setup } of members) this.#answered.add(setup)
    }
  }

  close(): void {
    this.#isClosed = true
    this.update()
  }

  #listEndpoints(): readonly LocalEndpoint[] {
    const { networks } = this.#target
    return this.#target.endpoints().filter(({ networkId: id }) => networks.has(id) && id !== proxyNetwork.id)
  }

  async #refresh(path: string): Promise<void> {
    const sandbox = this.#sandboxes.get(path)
    try {
      const changed = (await sandbox?.reads.run(() => this.#read(path, sandbox))) ?? []
      if (changed.length === 0) return
      await this.#target.apply(changed)
      await this.applyRoutes()
    } catch (error) {
      // `maintain` tries again.
      sandbox?.socket?.close()
      if (sandbox !== undefined) sandbox.socket = undefined
      if (this.#sandboxes.get(path) !== sandbox) return
      const fields = { sandbox: path, error: errorText(error) }
      this.#env.log.warn(fields, "dataplane: cannot follow a container's addresses and routes; retrying")
    }
  }

  /** Returns the endpoints whose setup has changed. */
  async #read(path: string, sandbox: Sandbox): Promise<readonly LocalEndpoint[]> {
    sandbox.socket?.close()
    sandbox.socket = undefined
    if (this.#sandboxes.get(path) !== sandbox || this.#env.monotonicMs() < sandbox.pausedUntilMs) return []
    sandbox.inode = namespaceAt(path)
    if (sandbox.inode === undefined) {
      if (++sandbox.misses < maxMisses) sandbox.throttle.request()
      return []
    }
    // The first notification ends the subscription, so a flood of them costs nothing.
    const socket = new NetlinkSocket({ protocol: 'route', namespace: path, groups })
    sandbox.socket = socket
    socket.onReadable(() => {
      socket.close()
      sandbox.throttle.request()
    })
    const listing = await this.#kernel.list(path)
    const given = this.#target.endpoints().flatMap((one) => (one.sandbox === path ? one.addresses : []))
    const now = ++this.#readings
    const changed: LocalEndpoint[] = []
    for (const endpoint of this.#listEndpoints()) {
      const network = this.#target.networks.get(endpoint.networkId)
      if (endpoint.sandbox !== path || network === undefined) continue
      const before = this.#setups.get(endpoint.id)
      const setup = parseSetup({ listing, endpoint, network, given, before, now })
      if (setup?.isTooLarge) sandbox.pausedUntilMs = this.#env.monotonicMs() + tooLargeMs
      if (isDeepStrictEqual(setup, before)) continue
      this.#set(endpoint.id, setup)
      changed.push(endpoint)
    }
    return changed
  }

  #set(id: string, setup: ContainerSetup | undefined): void {
    const setups = new Map(this.#setups)
    if (setup === undefined) setups.delete(id)
    else setups.set(id, setup)
    this.#setups = setups
  }
}
