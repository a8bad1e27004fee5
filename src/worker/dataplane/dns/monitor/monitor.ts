import type { ChildProcess } from 'node:child_process'
import { isIPv6 } from 'node:net'
import { chunksOf } from '../../../../env/chunks.js'
import type { Env } from '../../../../env/env.js'
import { resolverAddress } from '../../addresses.js'
import type { Libc } from '../../netlink/libc.js'
import type { DnsChange } from '../change.js'
import { Channel, type ChannelMessage } from '../channel.js'
import type { DnsSandbox } from '../config.js'
import type { DialRequest, DialResponse, MonitorStatus } from '../protocol.js'
import { HostResolvers } from './host-resolvers.js'
import { dnsPort, forwarderAddress } from './redirect.js'
import { ServedSandbox, type SandboxTools } from './sandbox.js'
import { addressesIn, bindUdp, connectTcp, hostNamespace } from './sockets.js'
import { upstreamsOf } from './upstreams.js'

/** Sandboxes that change at once. No change waits in a queue, where `standBy` could not stop it. */
const batchSize = 8

/** Does everything for the server that needs privileges. It never reads a DNS message. */
export class DnsMonitor {
  readonly #tools: SandboxTools
  readonly #hostResolvers: HostResolvers
  readonly #sandboxes = new Map<string, ServedSandbox>()
  /** Those that are not served as desired. */
  readonly #unsettled = new Set<ServedSandbox>()
  #isStandingBy = false

  constructor(env: Env, libc: Libc, server: ChildProcess) {
    this.#hostResolvers = new HostResolvers(env, '/etc/resolv.conf')
    this.#tools = {
      env,
      libc,
      // The fields of a request only select from our own lists, so no value can do harm.
      server: new Channel(server, ({ body }) => this.#dial(body as DialRequest)),
      mayChangeRules: () => !this.#isStandingBy,
    }
  }

  get status(): MonitorStatus {
    const problems = [...this.#unsettled].flatMap(({ path, problem }) =>
      problem === undefined ? [] : [[path, problem] as const],
    )
    return { problems: Object.fromEntries(problems) }
  }

  get isIdle(): boolean {
    return [...this.#sandboxes.values()].every(({ isActive }) => !isActive)
  }

  /** Resolves when the change is in force in all namespaces that exist. */
  async change(change: DnsChange): Promise<void> {
    // The server keeps the sockets that it asks for after the change, so those must follow the change at once.
    const changed = this.#tools.server.request({ type: 'change', change })
    for (const path of change.sandboxes.removed) this.#desire(path, undefined)
    for (const sandbox of change.sandboxes.put) this.#desire(sandbox.path, sandbox)
    await changed
    await this.#reconcile([...this.#unsettled])
  }

  /** Retries after failures, and closes the sockets of containers that have ended. */
  reconcile(): Promise<void> {
    return this.#reconcile([...this.#sandboxes.values()])
  }

  #desire(path: string, desired: DnsSandbox | undefined): void {
    const sandbox = this.#sandboxes.get(path) ?? new ServedSandbox(path, this.#tools)
    sandbox.desired = desired
    this.#sandboxes.set(path, sandbox)
    this.#unsettled.add(sandbox)
  }

  async #reconcile(sandboxes: readonly ServedSandbox[]): Promise<void> {
    for (const batch of chunksOf(sandboxes, batchSize)) {
      await Promise.all(batch.map((sandbox) => sandbox.reconcile()))
    }
    for (const sandbox of sandboxes) {
      const isGone = sandbox.desired === undefined && !sandbox.isActive
      if (isGone && this.#sandboxes.get(sandbox.path) === sandbox) this.#sandboxes.delete(sandbox.path)
      if (isGone || sandbox.isSettled) this.#unsettled.delete(sandbox)
      else this.#unsettled.add(sandbox)
    }
  }

  async ping(): Promise<void> {
    await this.#tools.server.request({ type: 'ping' })
  }

  /** Keeps serving, but leaves the rules in the containers to a successor. */
  standBy(): void {
    this.#isStandingBy = true
  }

  /** @throws if the sandbox has no such server, or has gone. */
  async #dial(request: DialRequest): Promise<ChannelMessage<DialResponse>> {
    const sandbox = this.#sandboxes.get(request.sandbox)?.desired
    if (sandbox === undefined) throw new Error('unknown sandbox')
    const upstreams = upstreamsOf(sandbox, {
      hostServers: this.#hostResolvers.current(),
      hasLocalNetwork: sandbox.isInternal && (await hasLocalNetwork(sandbox)),
    })
    const upstream = upstreams.at(request.index)
    if (upstream === undefined) throw new Error('no upstream server')
    const { address, from } = upstream
    const namespace = from === 'host' ? hostNamespace : sandbox.path
    const localAddress = sourceFor(address)
    const isReusable =
      request.transport === 'udp' &&
      localAddress === forwarderAddress &&
      from === 'sandbox' &&
      !sandbox.isInternal
    return {
      body: { address, port: dnsPort, isLast: upstream === upstreams.at(-1), isReusable },
      socket: await (request.transport === 'udp'
        ? bindUdp(namespace, localAddress)
        : connectTcp(namespace, { localAddress, host: address, port: dnsPort })),
    }
  }
}

function sourceFor(address: string): string {
  if (address === resolverAddress) return forwarderAddress
  return isIPv6(address) ? '::' : '0.0.0.0'
}

async function hasLocalNetwork({ path, addresses }: DnsSandbox): Promise<boolean> {
  return (await addressesIn(path)).some((address) => !addresses.includes(address))
}
