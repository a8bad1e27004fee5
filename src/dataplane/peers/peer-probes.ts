import { withAnySignal } from '../../env/any-signal.js'
import { withDeadline } from '../../env/deadline.js'
import type { Env } from '../../env/env.js'
import type { NetworkTables } from '../../model/data-path.js'

/** Asks a node on the data path for a sign of life. Resolves with its answer; `signal` ends the wait. */
export type Probe = (nodeIndex: number, signal: AbortSignal) => Promise<void>

const intervalMs = 500
const timeoutMs = 1000
/** Probes in a row that a peer must leave unanswered. */
const misses = 3
/** With many peers each is asked more rarely, so that all together cost little. */
const perPeerMs = 5

interface Peer {
  readonly index: number
  missed: number
}

/**
 * Finds nodes that cannot be reached on the data path, though managers may reach both. Only nodes whose containers get
 * connections from here are asked.
 */
export class PeerProbes {
  readonly #env: Env
  readonly #probe: Probe
  readonly #onChange: (silent: ReadonlySet<string>) => void
  readonly #closing = new AbortController()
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
    this.#cancel ??= this.#askLater()
  }

  /** IDs of the nodes that are asked. */
  get asked(): Iterable<string> {
    return this.#peers.keys()
  }

  get silent(): ReadonlySet<string> {
    return this.#silent
  }

  close(): void {
    this.#closing.abort(new Error('the data path is closed'))
    this.#cancel?.()
  }

  #askLater(): () => void {
    return this.#env.after(Math.max(intervalMs, this.#peers.size * perPeerMs), () => {
      this.#cancel = this.#peers.size === 0 ? undefined : this.#askLater()
      for (const peer of this.#peers.values()) void this.#ask(peer)
    })
  }

  async #ask(peer: Peer): Promise<void> {
    const closed = this.#closing.signal
    try {
      await withDeadline(this.#env, timeoutMs, (late) =>
        withAnySignal([closed, late], (signal) => this.#probe(peer.index, signal)),
      )
      peer.missed = 0
    } catch {
      // The same fault keeps containers' packets from arriving.
      peer.missed++
    }
    if (!closed.aborted) this.#publish()
  }

  #publish(): void {
    const silent = new Set([...this.#peers].filter(([, { missed }]) => missed >= misses).map(([id]) => id))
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
