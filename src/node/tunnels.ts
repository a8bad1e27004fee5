import type { Duplex } from 'node:stream'
import { Type } from 'typebox'
import type { WebSocket } from 'ws'
import type { NodeIdentity } from '../ca/index.js'
import { sleep, type Env } from '../env/env.js'
import { newId } from '../env/id.js'
import type { TunnelRequest } from '../manager/manager.js'
import { SwarmError, errorText, hasCode } from '../model/errors.js'
import { Shape } from '../model/shape.js'
import { CloseCode, tunnelStream, wholeBuffer } from '../wire/index.js'

/** Where nodes open the tunnels that they were asked for. */
export const tunnelPath = '/tunnel'
/** How long a node tries to connect. */
export const tunnelTimeoutMs = 5000

/** The node's side: names the tunnel, and lets `gate` answer what comes through it. */
export function serveTunnel(
  socket: WebSocket,
  tunnelId: string,
  gate: { serve(stream: Duplex): void },
): void {
  const stream = tunnelStream(socket)
  socket.send(JSON.stringify({ tunnelId }))
  gate.serve(stream)
}

const greetingShape = new Shape(Type.Object({ tunnelId: Type.String() }))

/** A session that moves to another manager, or to another leader, is back by then; what is gone is not. */
const waitTimeoutMs = 3000
const askAgainMs = 100
/** A node answers at once, or has lost its session without anybody noticing. */
const openTimeoutMs = 10_000
/** A node that connects sends the tunnel's ID first. */
const greetingTimeoutMs = 5000
const maxGreetingBytes = 1024
/** A node that is turned away has so long to read why. */
const farewellMs = 1000

interface Awaited {
  readonly nodeId: string
  readonly take: (stream: Duplex) => void
}

/**
 * Streams between this manager and the engines of other nodes. Nodes may be where no manager can reach them, so it
 * is they who connect: the leader tells them to, on their sessions. Each stream has a connection of its own, so
 * that what it carries holds no session up.
 */
export class Tunnels {
  readonly #env: Env
  readonly #ask: (request: TunnelRequest) => Promise<void>
  readonly #awaited = new Map<string, Awaited>()

  /** @param ask has the leader tell the node. */
  constructor(env: Env, ask: (request: TunnelRequest) => Promise<void>) {
    this.#env = env
    this.#ask = ask
  }

  /** @throws {SwarmError} Unavailable when there is no leader, the node has no session, or does not come. */
  open(nodeId: string, purpose: string): Promise<Duplex> {
    const tunnelId = newId(this.#env)
    return new Promise((resolve, reject) => {
      const end = () => {
        cancelTimer()
        this.#awaited.delete(tunnelId)
      }
      const cancelTimer = this.#env.after(openTimeoutMs, () => {
        end()
        reject(new SwarmError('Unavailable', `node ${nodeId} does not answer`))
      })
      this.#awaited.set(tunnelId, {
        nodeId,
        take: (stream) => {
          end()
          resolve(stream)
        },
      })
      this.#insist({ nodeId, tunnelId, purpose }).catch((error: unknown) => {
        end()
        reject(error)
      })
    })
  }

  async #insist(request: TunnelRequest): Promise<void> {
    const untilMs = this.#env.monotonicMs() + waitTimeoutMs
    for (;;) {
      try {
        await this.#ask(request)
        return
      } catch (error) {
        const mayPass = hasCode(error, 'Unavailable')
        if (!mayPass || this.#env.monotonicMs() >= untilMs) throw error
        await sleep(this.#env, askAgainMs)
      }
    }
  }

  /** A node has come. */
  accept(socket: WebSocket, { nodeId }: NodeIdentity): void {
    socket.on('error', (error) => this.#env.log.debug({ err: errorText(error) }, 'a tunnel was interrupted'))
    const cancelTimer = this.#env.after(greetingTimeoutMs, () => socket.terminate())
    socket.once('close', cancelTimer)
    socket.once('message', (data) => {
      cancelTimer()
      const awaited = this.#awaitedBy(nodeId, wholeBuffer(data))
      if (awaited === undefined) this.#refuse(socket)
      else awaited.take(tunnelStream(socket))
    })
  }

  /** Reads nothing more: data in tunnels is not charged to the node. */
  #refuse(socket: WebSocket): void {
    socket.close(CloseCode.NotFound, 'nobody waits for this tunnel')
    socket.pause()
    socket.once(
      'close',
      this.#env.after(farewellMs, () => socket.terminate()),
    )
  }

  #awaitedBy(nodeId: string, greeting: Buffer): Awaited | undefined {
    if (greeting.length > maxGreetingBytes) return undefined
    try {
      const said: unknown = JSON.parse(greeting.toString())
      const awaited = greetingShape.validate(said) ? this.#awaited.get(said.tunnelId) : undefined
      return awaited?.nodeId === nodeId ? awaited : undefined
    } catch {
      // No JSON, no tunnel.
      return undefined
    }
  }
}
