import { setTimeout } from 'node:timers/promises'
import type { WebSocket } from 'ws'
import { epoch } from '../../../src/model/cluster/data-format.js'
import { encodeLogFrame } from '../../../src/wire/index.js'
import { closed, type Attacker } from './attacker.js'
import { callBytes, callPreface } from '../fakes/calls.js'

/** Floods the leader with a worker's messages until `signal` aborts. */
export type Flood = (attacker: Attacker, signal: AbortSignal) => Promise<void>

export const evilHello = {
  type: 'hello',
  protocol: epoch,
  description: { Hostname: 'evil', Resources: { NanoCPUs: 1e9 } },
}

const heartbeatWith = (json: string) => `{"type":"heartbeat","x":${json}}`
const nested = heartbeatWith('['.repeat(1e6) + ']'.repeat(1e6))
const tinyValues = heartbeatWith(`[${'{},'.repeat(49_000)}0]`)
const longText = heartbeatWith(`"${'x'.repeat(2e6)}"`)
const source = { nodeId: 'n', serviceId: 's', taskId: 't', stream: 'stdout', attrs: {} } as const
const logFrame = (count: number, bytes: number) =>
  encodeLogFrame({
    subscriptionId: 'none',
    messages: Array.from({ length: count }, () => ({ source, timestampNs: 0n, data: Buffer.alloc(bytes) })),
  })

/**
 * Sends `count` messages every `everyMs`, unless the manager has not read the last ones. Reconnects if the session is
 * closed.
 */
function onSession(send: (socket: WebSocket, turn: number) => void, count: number, everyMs = 10): Flood {
  return async (attacker, signal) => {
    let socket: WebSocket | undefined
    for (let turn = 0; !signal.aborted; await setTimeout(everyMs)) {
      if (socket === undefined || socket.readyState !== socket.OPEN) {
        socket = await attacker.open('/session')
        socket?.send(JSON.stringify(evilHello))
      }
      if (socket === undefined || socket.bufferedAmount > 1000) continue
      for (let sent = 0; sent < count; sent++) send(socket, turn++)
    }
    socket?.terminate()
  }
}

const saying = (message: string | Buffer, count: number, everyMs?: number) =>
  onSession((socket) => socket.send(message), count, everyMs)

/** Makes calls continuously on ten keep-alive connections. */
const calls: Flood = async (attacker, signal) => {
  const call = callBytes('detach-network', '{"id":"none"}')
  const sockets = Array.from({ length: 10 }, () => {
    const socket = attacker.holdTls(Buffer.concat([callPreface(), call]))
    return socket.on('data', () => (signal.aborted ? socket.destroy() : socket.write(call)))
  })
  await Promise.all(sockets.map(closed))
}

export const floods: Readonly<Record<string, Flood>> = {
  'nested arrays': saying(nested, 1, 500),
  'tiny values': saying(tinyValues, 1),
  'long texts': saying(longText, 1),
  heartbeats: saying('{"type":"heartbeat"}', 50),
  'network-acks': saying('{"type":"network-ack","revision":1}', 50),
  resyncs: saying('{"type":"resync"}', 50),
  descriptions: onSession(
    (socket, turn) =>
      socket.send(JSON.stringify({ type: 'description', description: { Hostname: `evil-${turn}` } })),
    50,
  ),
  leaves: onSession((socket, turn) => socket.send(JSON.stringify({ type: 'leave', reason: `${turn}` })), 50),
  pings: onSession((socket) => socket.ping(), 500, 100),
  'empty log lines': saying(logFrame(100_000, 0), 1, 100),
  'log data': saying(logFrame(1, 1e6), 1),
  calls,
}
