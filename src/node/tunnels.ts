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

/** WebSocket path on which a node opens a tunnel that a manager requested. */
export const tunnelPath = '/tunnel'
export const tunnelTimeoutMs = 5000

/**
 * Runs on the node that opens the tunnel. Sends the tunnel's ID, then hands the stream to `gate`, which answers the
 * manager's requests.
 */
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

/** How long to retry while a node has no session. Enough for a session to move to another manager or leader. */
const waitTimeoutMs = 3000
const askAgainMs = 100
/** Timeout for a node to open a requested tunnel. It is only reached if the node's session has died unnoticed. */
const openTimeoutMs = 10_000
/** Timeout for a tunnel's first message, which contains its ID. */
const greetingTimeoutMs = 5000
const maxGreetingBytes = 1024
/** Time that a rejected node gets to read the reason before its connection is cut. */
const closeGraceMs = 1000

interface Awaited {
  readonly nodeId: string
  readonly take: (stream: Duplex) => void
}

/**
 * Opens streams from this manager to the engines of other nodes. Managers may be unable to reach a node, so the leader
 * asks the node, over its session, to connect back. Each stream has its own connection, so that its data cannot delay
 * the session.
 */
export class Tunnels {
  readonly #env: Env
  readonly #ask: (request: TunnelRequest) => Promise<void>
  readonly #awaited = new Map<string, Awaited>()

  /** @param ask asks the leader to tell a node to open a tunnel to this manager. */
  constructor(env: Env, ask: (request: TunnelRequest) => Promise<void>) {
    this.#env = env
    this.#ask = ask
  }

  /**
   * Opens a stream to a node's engine.
   * @throws {SwarmError} Unavailable if there is no leader, or the node has no session or does not connect.
   */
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
      this.#askWithRetries({ nodeId, tunnelId, purpose }).catch((error: unknown) => {
        end()
        reject(error)
      })
    })
  }

  async #askWithRetries(request: TunnelRequest): Promise<void> {
    const untilMs = this.#env.monotonicMs() + waitTimeoutMs
    for (;;) {
      try {
        await this.#ask(request)
        return
      } catch (error) {
        const isTransient = hasCode(error, 'Unavailable')
        if (!isTransient || this.#env.monotonicMs() >= untilMs) throw error
        await sleep(this.#env, askAgainMs)
      }
    }
  }

  /** Accepts a node's connection, and matches it to the pending tunnel that its first message names. */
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

  /** Closes an unexpected tunnel. Also stops reading from it at once, because tunnels have no rate limit. */
  #refuse(socket: WebSocket): void {
    socket.close(CloseCode.NotFound, 'nobody waits for this tunnel')
    socket.pause()
    socket.once(
      'close',
      this.#env.after(closeGraceMs, () => socket.terminate()),
    )
  }

  #awaitedBy(nodeId: string, greeting: Buffer): Awaited | undefined {
    if (greeting.length > maxGreetingBytes) return undefined
    try {
      const message: unknown = JSON.parse(greeting.toString())
      const awaited = greetingShape.validate(message) ? this.#awaited.get(message.tunnelId) : undefined
      return awaited?.nodeId === nodeId ? awaited : undefined
    } catch {
      return undefined
    }
  }
}
