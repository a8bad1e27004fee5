import type { Env } from '../../../env/env.js'
import type { NetworkTables } from '../../../model/data-path.js'

export type ProbeState = 'pending' | 'answered' | 'failed'

/** Asks a node on the data path for a sign of life. The caller reads the outcome later, so that an answer wakes nobody. */
export type Probe = (nodeIndex: number) => { state(): ProbeState; close(): void }

const intervalMs = 500
/** Intervals that a probe waits for its answer. */
const timeoutTicks = 2
/** Probes in a row that a peer must leave unanswered. */
const misses = 3
/** With more peers, they take turns, so that all together cost little. */
const probesPerTick = 100

interface Peer {
  readonly index: number
  missed: number
}

interface OpenProbe {
  readonly peer: Peer
  readonly probe: ReturnType<Probe>
  /** Ticks are counted, not timed, so that a pause of skepd itself does not count against a peer. */
  ticks: number
}

/**
 * Finds nodes that cannot be reached on the data path, though managers may reach both. Only nodes whose containers get
 * connections from here are asked.
 */
export class PeerProbes {
  readonly #env: Env
  readonly #probe: Probe
  readonly #onChange: (silent: ReadonlySet<string>) => void
  #open: OpenProbe[] = []
  /** Peers that have not had their turn in this round. */
  #waiting: Peer[] = []
  /** By node ID. */
  #peers = new Map<string, Peer>()
  #silent: ReadonlySet<string> = new Set()
  #cancel: (() => void) | undefined

  /** @param onChange gets the IDs of the nodes that do not answer, whenever they change. */
  constructor(env: Env, probe: Probe, onChange: (silent: ReadonlySet<string>) => void) {
    this.#env = env
    this.#probe = probe
    this.#onChange = onChange
  }

  /** Asks the nodes of these tables from now on, or none. */
  update(tables: NetworkTables | undefined): void {
    const before = this.#peers
    this.#peers = new Map()
    for (const { endpoints } of tables?.networks.values() ?? []) {
      for (const { nodeId, serving } of endpoints.values()) {
        const node = tables?.nodes.get(nodeId)
        if (!serving || nodeId === tables?.nodeId || node === undefined || node.simulated === true) continue
        const known = before.get(nodeId)
        this.#peers.set(nodeId, known?.index === node.index ? known : { index: node.index, missed: 0 })
      }
    }
    this.#publish()
    this.#cancel ??= this.#tickLater()
  }

  /** IDs of the nodes that are asked. */
  get asked(): Iterable<string> {
    return this.#peers.keys()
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

  /** Counts and closes a probe that has ended. */
  #isPending(open: OpenProbe): boolean {
    const state = open.probe.state()
    if (state === 'pending' && ++open.ticks < timeoutTicks) return true
    open.probe.close()
    // The fault that stops a probe also keeps containers' packets from arriving.
    open.peer.missed = state === 'answered' ? 0 : open.peer.missed + 1
    return false
  }

  #publish(): void {
    const silent = new Set<string>()
    for (const [id, { missed }] of this.#peers) if (missed >= misses) silent.add(id)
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
