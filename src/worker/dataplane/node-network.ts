import { chmodSync, mkdirSync, statSync } from 'node:fs'
import { mkdir } from 'node:fs/promises'
import { networkInterfaces } from 'node:os'
import { join } from 'node:path'
import { Condition } from '../../env/condition.js'
import type { Env } from '../../env/env.js'
import { lockFile } from '../../env/file-lock.js'
import type { DataPathDescription, NetworkTable, NetworkTables } from '../../model/networks/data-path.js'
import { SwarmError } from '../../model/errors.js'
import type { TakenPort, WantedPort } from '../../model/networks/host-ports.js'
import { hostKernel } from './apply/host-kernel.js'
import { PassedSchema, probeHost } from './apply/probe.js'
import { NetworkPlugin } from './attach/index.js'
import { BootFile } from './boot-file.js'
import { KernelDataPath, type KernelDataPathOptions } from './dataplane.js'
import { DnsSupervisor } from './dns/supervisor.js'
import { Tunnel } from './encryption/tunnel.js'
import type { DataPath } from './interface.js'
import { ProbeResponder } from './peers/host-probe.js'
import { PeerProbes } from './peers/peer-probes.js'
import { probePeer } from './peers/probe.js'
import { ingressTable } from './plan/mesh.js'
import { hostListeners, listListenersInTheWay, mayListenOn } from './ports/host-listeners.js'

/** This host cannot carry traffic between nodes, so its networks stay local to it. */
class NoDataPathError extends Error {
  readonly description: DataPathDescription

  constructor(problem: string, cause?: DataPathDescription['cause']) {
    super(problem)
    this.description = { addr: '', problem, ...(cause && { cause }) }
  }
}

/** Combines a daemon's data path, DNS server, network plugin for the engine, and probes of other nodes. */
export class NodeNetwork {
  /** Undefined if this host cannot run overlay networks. `description` then has the reason. */
  readonly dataPath: DataPath | undefined
  readonly #opened: DataPath | NoDataPathError
  readonly #plugin: NetworkPlugin | undefined
  readonly #probes: PeerProbes
  /** Makes this host respond to the managers' probes. Undefined on a host without overlay networking. */
  readonly #responder: ProbeResponder | undefined
  readonly #applied = new Condition()
  /** The tasks of the ingress network in the network state that was applied last. */
  #routed: NetworkTable['endpoints'] | undefined
  #tables: NetworkTables | undefined
  #onSilent: (nodeIds: ReadonlySet<string>) => void = () => undefined

  private constructor(env: Env, opened: DataPath | NoDataPathError, plugin?: NetworkPlugin) {
    this.#opened = opened
    this.dataPath = opened instanceof NoDataPathError ? undefined : opened
    this.#plugin = plugin
    if (plugin !== undefined) this.#responder = new ProbeResponder(env, hostKernel)
    this.#probes = new PeerProbes(env, probePeer, (silent) => {
      this.#onSilent(silent)
      this.dataPath?.setSilentPeers(silent).catch((error: unknown) => {
        env.log.warn(
          { err: error },
          'data path: could not stop using the nodes that do not answer; retrying later',
        )
      })
    })
  }

  /**
   * Opens the data path and starts the network plugin. Call it before the engine starts.
   * @param stateDir is created if it does not exist.
   * @param runDirectory the directory for lock files. Default: `/run`.
   */
  static async open(env: Env, stateDir: string, runDirectory?: string): Promise<NodeNetwork> {
    await mkdir(stateDir, { recursive: true, mode: 0o700 })
    const dns = new DnsSupervisor(env, stateDir)
    const recordsPath = join(stateDir, 'engine-networks.json')
    let dataPath: DataPath | undefined
    try {
      dataPath = await openDataPath({ env, stateDir, addr: '', dns }, runDirectory)
      return new NodeNetwork(env, dataPath, await NetworkPlugin.start({ env, dataPath, recordsPath }))
    } catch (error) {
      await dataPath?.close()
      if (error instanceof NoDataPathError) return new NodeNetwork(env, error)
      if (dataPath === undefined || !(error instanceof SwarmError)) throw error
      // If another daemon already serves the plugin's socket, this one runs without a data path.
      return new NodeNetwork(env, new NoDataPathError(error.message))
    }
  }

  get description(): DataPathDescription {
    return this.#opened.description
  }

  /** The latest network state from the managers. Undefined until it first arrives. */
  get tables(): NetworkTables | undefined {
    return this.#tables
  }

  /** The UDP port of the data path. Undefined until the managers have sent the network state. */
  get port(): number | undefined {
    return this.#tables?.port
  }

  /** Returns the processes and containers of this host that have one of the ports. @throws if `ss` fails. */
  async findTakenPorts(wanted: readonly WantedPort[]): Promise<readonly TakenPort[]> {
    // skepd itself holds the ports of containers in overlay networks.
    const containerPorts = (this.dataPath?.endpoints() ?? [])
      .flatMap(({ hostPorts = [] }) => hostPorts)
      .map(({ protocol, hostPort: port, hostAddr: address = '*' }) => ({
        protocol,
        port,
        address,
        processName: 'skepd',
        isContainer: true,
      }))
    const listeners = (await mayListenOn(hostKernel, wanted)) ? await hostListeners(hostKernel) : []
    return listListenersInTheWay(wanted, [...listeners, ...containerPorts], networkInterfaces())
  }

  /** Applies the network state that the managers sent. Resolves when it is in effect. */
  async setTables(tables: NetworkTables): Promise<void> {
    this.#tables = tables
    // Liveness probes to other nodes travel over the ingress network. If there is none, turn them off, or every peer
    // would appear to be down.
    this.#probes.update(ingressTable(tables) && tables)
    await Promise.all([this.dataPath?.setTables(tables), this.#responder?.respondAs(tables)]).finally(() => {
      // Release the callers of `untilRouted` after a failure too, because the node reports the failure as a problem.
      this.#routed = ingressTable(tables)?.endpoints
      this.#applied.notify()
    })
  }

  /** Waits until this host's routing mesh sends traffic to these tasks. Returns at once without an ingress network. */
  untilRouted(taskIds: readonly string[], signal: AbortSignal): Promise<void> {
    const isRouted = (id: string) => this.#routed === undefined || this.#routed.get(id)?.serving === true
    return this.#applied.until(() => taskIds.every(isRouted), signal)
  }

  /** The IDs of the nodes that do not respond on the data path. */
  get silentPeers(): ReadonlySet<string> {
    return this.#probes.silent
  }

  /** Reports the nodes that do not respond on the data path, now and after each change. Replaces the last listener. */
  watchSilentPeers(listener: (nodeIds: ReadonlySet<string>) => void): void {
    this.#onSilent = listener
    listener(this.#probes.silent)
  }

  /** Removes all of the swarm's network state from the host. Call it when the node has left its swarm. */
  async remove(): Promise<void> {
    this.#tables = undefined
    this.#probes.update(undefined)
    await Promise.all([this.dataPath?.remove(), this.#responder?.remove()])
  }

  /** Stops managing the network. The kernel's state stays, so containers remain connected. */
  async close(): Promise<void> {
    this.#probes.close()
    await this.#responder?.close()
    await this.#plugin?.stop()
    await this.dataPath?.close()
  }
}

/** Sets up container networking on this host. @throws {NoDataPathError} if the host cannot support it. */
export async function openDataPath(options: KernelDataPathOptions, runDirectory = '/run'): Promise<DataPath> {
  const { env, stateDir } = options
  const probed = await probeHost(hostKernel, new BootFile(env, join(stateDir, 'trials.json'), PassedSchema))
  if ('problem' in probed) throw new NoDataPathError(probed.problem, probed.cause)
  const release = lockHostNetwork(runDirectory)
  if (release === undefined) {
    throw new NoDataPathError(
      'another skepd carries the networks of this host: end it, then restart this one',
    )
  }
  try {
    const tunnel = await Tunnel.open({ env, kernel: hostKernel, kind: probed.facts.wireguard })
    const dataplane = new KernelDataPath(options, hostKernel, probed.facts, tunnel, release)
    await dataplane.start()
    return dataplane
  } catch (error) {
    release()
    throw error
  }
}

/**
 * Takes the lock that lets only one process change the host's network. Also restricts the lock directories to root, so
 * that no other user can block the data path by holding a lock.
 * @param runDirectory the host's `/run`.
 * @returns a function that releases the lock, or undefined if another process holds it.
 */
export function lockHostNetwork(runDirectory: string): (() => void) | undefined {
  // `ip netns add` waits for a lock on this directory, which any user who can open the directory could hold.
  const namespaces = join(runDirectory, 'netns')
  mkdirSync(namespaces, { recursive: true, mode: 0o700 })
  chmodSync(namespaces, 0o700)
  const directory = join(runDirectory, 'skep')
  mkdirSync(directory, { recursive: true, mode: 0o711 })
  // Daemons in different network namespaces can share `/run`, and each has a network of its own.
  return lockFile(join(directory, `network-${statSync('/proc/thread-self/ns/net').ino}.lock`))
}
