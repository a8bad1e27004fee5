import type { Env } from '../../../env/env.js'
import type { NetworkTables } from '../../../model/networks/data-path.js'

export type ProbeState = 'pending' | 'responded' | 'failed'

/** Starts a liveness probe of a node. The caller polls for the result, so that replies do not wake up the process. */
export type Probe = (nodeIndex: number) => { state(): ProbeState; close(): void }

const intervalMs = 500
/** A probe times out after this many ticks of `intervalMs`. */
const timeoutTicks = 2
/** Number of consecutive failed probes after which a peer is considered unreachable ("silent"). */
const maxMissedProbes = 3
/** The maximum number of probes to send per tick. If there are more peers, they are probed in turn. */
const probesPerTick = 100

interface Peer {
  readonly index: number
  missed: number
}

interface OpenProbe {
  readonly peer: Peer
  readonly probe: ReturnType<Probe>
  /** The probe's age, in timer ticks rather than clock time, so that a stall in skepd is not blamed on the peer. */
  ticks: number
}

/**
 * Detects nodes that this node cannot reach over the overlay network, which can happen even if the managers can reach
 * both. It only probes nodes that run containers this node may send traffic to.
 */
export class PeerProbes {
  readonly #env: Env
  readonly #probe: Probe
  readonly #onChange: (silent: ReadonlySet<string>) => void
  #open: OpenProbe[] = []
  /** Peers that have not been probed yet in this round. */
  #waiting: Peer[] = []
  /** The peers to probe, by node ID. */
  #peers = new Map<string, Peer>()
  #silent: ReadonlySet<string> = new Set()
  #cancel: (() => void) | undefined

  /** @param onChange receives the IDs of the unresponsive nodes whenever that set changes. */
  constructor(env: Env, probe: Probe, onChange: (silent: ReadonlySet<string>) => void) {
    this.#env = env
    this.#probe = probe
    this.#onChange = onChange
  }

  /**
   * Updates the set of peers to probe: all other nodes that run a container serving traffic on one of this node's
   * networks, or a container that the managers have given up on. Pass undefined to stop probing.
   *
   * An unresponsive node stays in the set until it responds or has no containers. Dropping it sooner would unblock its
   * containers while Skep's HTTP proxies, which get updates later, still route requests to them.
   */
  update(tables: NetworkTables | undefined): void {
    const before = this.#peers
    this.#peers = new Map()
    for (const { endpoints } of tables?.networks.values() ?? []) {
      for (const { nodeId, serving, isGivenUp } of endpoints.values()) {
        const node = tables?.nodes.get(nodeId)
        const isWatched = serving || isGivenUp === true || this.#silent.has(nodeId)
        if (!isWatched || nodeId === tables?.nodeId || node === undefined || node.simulated === true) continue
        const known = before.get(nodeId)
        this.#peers.set(nodeId, known?.index === node.index ? known : { index: node.index, missed: 0 })
      }
    }
    this.#publish()
    this.#cancel ??= this.#tickLater()
  }

  get silent(): ReadonlySet<string> {
    return this.#silent
  }

  close(): void {
    this.#cancel?.()
    for (const { probe } of this.#open.splice(0)) probe.close()
  }

  #tickLater(): () => void {
    return this.#env.after(intervalMs, () => {
      this.#open = this.#open.filter((open) => this.#isPending(open))
      if (this.#waiting.length === 0) this.#waiting = [...this.#peers.values()]
      for (const peer of this.#waiting.splice(0, probesPerTick))
        this.#open.push({ peer, probe: this.#probe(peer.index), ticks: 0 })
      this.#cancel = this.#open.length === 0 ? undefined : this.#tickLater()
      this.#publish()
    })
  }

  /** Polls a probe, records the result, and returns whether it is still pending. If it is not, closes it. */
  #isPending(open: OpenProbe): boolean {
    const state = open.probe.state()
    // A probe counts as missed after one tick, but a late reply resets the count. A local error counts too, because it
    // would also block the containers' packets.
    if (state === 'responded') open.peer.missed = 0
    else if (open.ticks === 0) open.peer.missed++
    if (state === 'pending' && ++open.ticks < timeoutTicks) return true
    open.probe.close()
    return false
  }

  #publish(): void {
    const silent = new Set<string>()
    for (const [id, { missed }] of this.#peers) if (missed >= maxMissedProbes) silent.add(id)
    if (silent.size === this.#silent.size && [...silent].every((id) => this.#silent.has(id))) return
    const lost = [...silent].filter((id) => !this.#silent.has(id))
    if (lost.length > 0)
      this.#env.log.warn(
        { nodes: lost },
        'nodes do not answer on the data path; this node sends no new connections to their containers',
      )
    this.#silent = silent
    this.#onChange(silent)
  }
}
