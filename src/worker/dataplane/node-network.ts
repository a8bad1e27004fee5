import { mkdir } from 'node:fs/promises'
import { join } from 'node:path'
import type { Env } from '../../env/env.js'
import type { DataPathDescription, NetworkTables } from '../../model/data-path.js'
import { errorText, SwarmError } from '../../model/errors.js'
import { HostPrograms } from './apply/programs.js'
import { NetworkPlugin } from './attach/index.js'
import { DnsSupervisor } from './dns/supervisor.js'
import type { DataPath } from './interface.js'
import { loadLibc, type Libc } from './netlink/libc.js'
import { NoDataPath } from './no-data-path.js'
import { openDataPath } from './open.js'
import { ProbeResponder } from './peers/host-probe.js'
import { PeerProbes } from './peers/peer-probes.js'
import { probeWith } from './peers/probe.js'

/** The network of this host as its daemon runs it: the data path, and what containers, engine and peers ask of it. */
export class NodeNetwork {
  readonly dataPath: DataPath
  readonly #plugin: NetworkPlugin | undefined
  readonly #probes: PeerProbes
  /** Undefined on a host without a data path. */
  readonly #responder: ProbeResponder | undefined
  #tables: NetworkTables | undefined

  private constructor(env: Env, dataPath: DataPath, plugin: NetworkPlugin | undefined, libc?: Libc) {
    this.dataPath = dataPath
    this.#plugin = plugin
    if (plugin !== undefined) this.#responder = new ProbeResponder(env, new HostPrograms(), libc)
    this.#probes = new PeerProbes(env, probeWith(libc), (silent) => {
      dataPath.setSilentPeers(silent).catch((error: unknown) => {
        env.log.warn(
          { err: errorText(error) },
          'data path: could not stop using the nodes that do not answer; retrying later',
        )
      })
    })
  }

  /**
   * Serves the engine's plugin from now on. It must be there before the engine starts.
   * @param stateDir made where it is missing.
   */
  static async open(env: Env, stateDir: string): Promise<NodeNetwork> {
    await mkdir(stateDir, { recursive: true, mode: 0o700 })
    const dataPath = await openDataPath({ env, stateDir, addr: '', dns: new DnsSupervisor(env, stateDir) })
    try {
      const { problem } = dataPath.description
      const recordsPath = join(stateDir, 'engine-networks.json')
      const plugin =
        problem === undefined ? await NetworkPlugin.start({ env, dataPath, recordsPath }) : undefined
      // `openDataPath` has logged why koffi does not load.
      const libc = plugin && (await loadLibc().catch(() => undefined))
      return new NodeNetwork(env, dataPath, plugin, libc)
    } catch (error) {
      await dataPath.close()
      if (!(error instanceof SwarmError)) throw error
      // Another daemon's plugin does not keep this one from running.
      return new NodeNetwork(env, new NoDataPath('', error.message), undefined)
    }
  }

  get description(): DataPathDescription {
    return this.dataPath.description
  }

  /** Nodes whose containers get connections from here, and whether they answer on the data path. */
  get peers(): readonly { readonly addr: string; readonly isSilent: boolean }[] {
    return [...this.#probes.asked].map((id) => ({
      addr: this.#tables?.nodes.get(id)?.addr ?? '',
      isSilent: this.#probes.silent.has(id),
    }))
  }

  /** Undefined before managers have sent any. */
  get tables(): NetworkTables | undefined {
    return this.#tables
  }

  /** UDP port of the data path. Undefined before managers have said it. */
  get port(): number | undefined {
    return this.#tables?.port
  }

  /** Takes the managers' tables. Resolves when they are in force. */
  async setTables(tables: NetworkTables): Promise<void> {
    this.#tables = tables
    // Probes travel through the ingress network. If the user has removed it, all peers would look dead.
    const hasIngress = [...tables.networks.values()].some(({ network }) => network.ingress)
    this.#probes.update(hasIngress ? tables : undefined)
    await Promise.all([this.dataPath.setTables(tables), this.#responder?.respondAs(tables)])
  }

  /** The node has left its swarm: nothing of the swarm's networks stays on the host. */
  async remove(): Promise<void> {
    this.#tables = undefined
    this.#probes.update(undefined)
    await Promise.all([this.dataPath.remove(), this.#responder?.remove()])
  }

  /** Ends this process's part; containers keep their network. */
  async close(): Promise<void> {
    this.#probes.close()
    await this.#responder?.close()
    await this.#plugin?.stop()
    await this.dataPath.close()
  }
}
