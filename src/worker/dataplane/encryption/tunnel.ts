import type { Env } from '../../../env/env.js'
import type { DataPathNetwork, NetworkTables } from '../../../model/networks/data-path.js'
import { hasTunnels, wireGuardRemedy } from '../../../model/networks/encryption.js'
import { formatMoveRemedy, getTunnelPort } from '../../../model/networks/tunnel-port.js'
import { errorText } from '../../../model/errors.js'
import { tunnelDevice } from '../addresses.js'
import { changeAll, type Kernel } from '../apply/kernel.js'
import { sysctlEntry } from '../netlink/entries.js'
import type { DesiredNamespace } from '../plan/desired.js'
import { isUdpPortTaken } from '../ports/host-listeners.js'
import { hasEncryptedPeers, isConnected, listPeers, type DeviceState } from './peers.js'
import { withTunnel } from './tunnel-plan.js'
import {
  deriveKeyPair,
  newKeyPair,
  parseDump,
  peerChanges,
  peerConfig,
  planPortMove,
  applyAndCollectErrors,
  type KeyPair,
} from './wireguard.js'

export interface TunnelOptions {
  readonly env: Env
  readonly kernel: Kernel
  /** The WireGuard implementation: the kernel module or `wireguard-go`. Undefined if the host has neither. */
  readonly kind: 'kernel' | 'userspace' | undefined
}

export interface TunnelInput {
  /** The network state from the managers. Undefined until it first arrives. */
  readonly tables: NetworkTables | undefined
  /** The networks that are currently set up on this node, by ID. */
  readonly networks: ReadonlyMap<string, DataPathNetwork>
  /** The MTU of the WireGuard device. */
  readonly mtu: number
  /** False if nothing on this node needs a network, as after it has left its swarm. */
  readonly isInUse: boolean
}

/**
 * This node's end of the WireGuard tunnel that carries encrypted networks. The device and its key outlive skepd, so
 * traffic continues while it is stopped, and the next skepd adopts them.
 */
export class Tunnel {
  readonly #env: Env
  readonly #kernel: Kernel
  readonly #kind: TunnelOptions['kind']
  /** The key of the device. */
  #key: KeyPair
  /**
   * The new key during a key rotation. The device switches to it when the managers have distributed it to the peers.
   */
  #nextKey: KeyPair | undefined
  /** Whether the device was created or adopted, and so should exist. */
  #hasDevice: boolean
  #mtu = 0
  #tables: NetworkTables | undefined
  #isNeeded = false
  #problem: string | undefined
  #refused: readonly string[] = []

  private constructor({ env, kernel, kind }: TunnelOptions, device?: DeviceState) {
    this.#env = env
    this.#kernel = kernel
    this.#kind = kind
    this.#hasDevice = device !== undefined
    this.#key =
      device === undefined || device.privateKey === '(none)'
        ? newKeyPair(env)
        : deriveKeyPair(device.privateKey)
  }

  static async open(options: TunnelOptions): Promise<Tunnel> {
    const { env, kernel, kind } = options
    if (kind === undefined) return new Tunnel(options)
    try {
      return new Tunnel(options, (await readDevices(kernel)).get(tunnelDevice))
    } catch (error) {
      env.log.warn({ error: errorText(error) }, 'encryption: cannot use WireGuard')
      return new Tunnel({ env, kernel, kind: undefined })
    }
  }

  /** The public key for other nodes. Undefined without WireGuard. */
  get publicKey(): string | undefined {
    return this.#kind === undefined ? undefined : (this.#nextKey ?? this.#key).publicKey
  }

  /** Whether this node needed the device in the last `update`. */
  get isNeeded(): boolean {
    return this.#isNeeded
  }

  /** The reason why this node currently cannot carry encrypted networks, if any. */
  get problem(): string | undefined {
    return this.#kind === undefined ? `encrypted networks need WireGuard: ${wireGuardRemedy}` : this.#problem
  }

  /** One message for each peer that WireGuard refused. The other peers are not affected. */
  get refused(): readonly string[] {
    return this.#refused
  }

  /**
   * Creates and repairs the WireGuard device, and sets its key and peers. Call it every few seconds and whenever the
   * managers' network state changes, then call `plan`. It logs failures and reports them in `problem` instead of
   * throwing, so that unencrypted networks keep working.
   */
  async update(input: TunnelInput): Promise<void> {
    const { tables, networks } = input
    this.#tables = tables
    // Keep an earlier skepd's device until the managers' network state arrives, because it may be carrying traffic.
    const isInherited = tables === undefined && this.#hasDevice && input.isInUse
    this.#isNeeded = isInherited || hasEncryptedPeers(tables) || hasEncrypted(tables, networks)
    if (this.#kind === undefined) return
    if (tables !== undefined) this.#replaceRetiredKey(tables)
    try {
      await (this.#isNeeded ? this.#setUpDevice(input) : this.#removeDevice())
      this.#problem = undefined
    } catch (error) {
      this.#problem = `cannot set up WireGuard: ${errorText(error)}`
      this.#env.log.warn({ error: errorText(error) }, 'encryption: cannot set up WireGuard; retrying')
    }
  }

  /**
   * Adds the tunnel to the host's desired state if this node has encrypted networks. The rule that drops unencrypted
   * packets is added even if WireGuard is unavailable.
   */
  plan(host: DesiredNamespace): DesiredNamespace {
    const tables = this.#tables
    const index = this.#hasDevice ? tables?.nodes.get(tables.nodeId)?.index : undefined
    if (this.#isNeeded) return withTunnel(host, index, tables)
    return hasTunnels(tables?.encryption) ? withTunnel(host, undefined) : host
  }

  /**
   * Rotates the key in two steps. When the managers retire the current key, this node creates a new one and only
   * reports it. The device switches once the managers list the new key, so this node and its peers switch at about the
   * same time.
   */
  #replaceRetiredKey({ nodes, nodeId }: NetworkTables): void {
    const listed = nodes.get(nodeId)
    if (this.#nextKey !== undefined && listed?.publicKey === this.#nextKey.publicKey) {
      this.#key = this.#nextKey
      this.#nextKey = undefined
      this.#env.log.info({ publicKey: listed.publicKey }, 'encryption: replaced the WireGuard key')
    }
    if (listed?.isKeyRetired === true && listed.publicKey === this.#key.publicKey)
      this.#nextKey ??= newKeyPair(this.#env)
  }

  async #removeDevice(): Promise<void> {
    this.#refused = []
    if (this.#hasDevice) await this.#kernel.deleteLink(undefined, tunnelDevice)
    this.#hasDevice = false
  }

  async #setUpDevice({ tables, mtu }: TunnelInput): Promise<void> {
    const device = (await readDevices(this.#kernel)).get(tunnelDevice)
    if (tables !== undefined && device?.port !== getTunnelPort(tables)) await this.#requireFreePort(tables)
    if (device === undefined) await this.#createDevice()
    this.#hasDevice = true
    // The key comes before the MTU. `wireguard-go` sets its own MTU after it has daemonized, and only then answers `wg`.
    const { privateKey } = this.#key
    if (device?.privateKey !== privateKey)
      await this.#configure(privateKey, 'set', tunnelDevice, 'private-key')
    // After a restart of skepd, the MTU and the peers stay as they are until the managers' network state arrives.
    if (device === undefined || (tables !== undefined && this.#mtu !== mtu)) {
      await changeAll(this.#kernel, undefined, [
        // Until the device has its address, the host would forward the decrypted packets to its default gateway.
        { verb: 'set', entry: sysctlEntry(`net.ipv4.conf.${tunnelDevice}.forwarding`, '0') },
        { verb: 'set', entry: { kind: 'MTU', device: tunnelDevice, mtu } },
        { verb: 'bring up', device: tunnelDevice },
      ])
      this.#mtu = mtu
    }
    if (tables === undefined) return
    const port = getTunnelPort(tables)
    if (device === undefined) await this.#kernel.run('wg', ['set', tunnelDevice, 'listen-port', String(port)])
    else if (device.port !== port)
      for (const args of planPortMove(device, port))
        if (args.length > 0) await this.#kernel.run('wg', ['set', tunnelDevice, ...args])
    await this.#setPeers(tables, device)
  }

  /** Checks before the device tries, because `wireguard-go` gives up its old port even if it cannot have the new one. */
  async #requireFreePort(tables: NetworkTables): Promise<void> {
    const port = getTunnelPort(tables)
    if (await isUdpPortTaken(this.#kernel, port))
      throw new Error(`another program has port ${port}/udp. Stop it, or ${formatMoveRemedy(tables)}`)
  }

  /** Creates the WireGuard device. `wireguard-go` daemonizes itself, and exits when its device is deleted. */
  async #createDevice(): Promise<void> {
    if (this.#hasDevice)
      this.#env.log.warn({ device: tunnelDevice }, 'encryption: device is missing; creating it again')
    this.#mtu = 0
    if (this.#kind === 'kernel')
      await this.#kernel.addLink(undefined, { kind: 'wireguard', name: tunnelDevice })
    else await this.#kernel.run('wireguard-go', [tunnelDevice])
  }

  async #setPeers(tables: NetworkTables, device: DeviceState | undefined): Promise<void> {
    const nowMs = this.#env.nowMs()
    const { set, remove } = peerChanges(listPeers(tables), device?.peers ?? new Map(), (peer) =>
      isConnected(peer, nowMs),
    )
    // Remove peers first, so that a removed node loses its access even if a later step fails.
    if (remove.length > 0)
      await this.#kernel.run('wg', ['set', tunnelDevice, ...remove.flatMap((key) => ['peer', key, 'remove'])])
    const add = (peers: typeof set) => this.#configure(peerConfig(peers), 'addconf', tunnelDevice)
    const reasons = await applyAndCollectErrors(set, add)
    // Find out whether the device is at fault rather than the peers: if so, even adding an empty peer list throws.
    if (reasons.size > 0) await add([])
    const refused = [...reasons].map(
      ([{ endpoint }, reason]) => `no encrypted traffic goes to the node at ${endpoint}: ${reason}`,
    )
    for (const what of refused)
      if (!this.#refused.includes(what)) this.#env.log.warn({ what }, 'encryption: left out a peer')
    this.#refused = refused
  }

  /**
   * Runs `wg` and passes `input` through stdin, because other users could read keys on a command line. It goes through
   * `cat` to get a real pipe: Node.js gives a child a socket as stdin, which `wg` cannot open as `/dev/stdin`.
   */
  async #configure(input: string, ...args: readonly string[]): Promise<void> {
    await this.#kernel.run('sh', ['-c', 'cat | wg "$@" /dev/stdin', 'sh', ...args], input)
  }
}

/** Whether this node has encrypted networks. An encrypted ingress network counts even though no container joins it. */
function hasEncrypted(
  tables: NetworkTables | undefined,
  open: ReadonlyMap<string, DataPathNetwork>,
): boolean {
  const known = [...(tables?.networks.values() ?? [])].map(({ network }) => network)
  return [...open.values(), ...known.filter(({ ingress }) => ingress)].some(({ encrypted }) => encrypted)
}

async function readDevices(kernel: Kernel): Promise<ReadonlyMap<string, DeviceState>> {
  return parseDump(await kernel.run('wg', ['show', 'all', 'dump']))
}
