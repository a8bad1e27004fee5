import { createSocket } from 'node:dgram'
import { once } from 'node:events'
import { connect, createServer, type Socket } from 'node:net'
import { decode, encode, streamEncode, type Packet } from 'dns-packet'
import type { DnsTransport } from '../../../src/worker/dataplane/dns/protocol.js'
import { readFrames, writeFrame } from '../../../src/worker/dataplane/dns/server/tcp-frames.js'
import { serveCalls } from '../hosts/call-process.js'

/** A DNS client and an upstream server in some network namespace, for `CallProcess`. */

const resolver = '127.0.0.11'
const timeoutMs = 20_000
const codes = ['NOERROR', 'FORMERR', 'SERVFAIL', 'NXDOMAIN', 'NOTIMP', 'REFUSED']

/** One socket for all queries, as in nginx and HAProxy. */
const udp = createSocket('udp4').on('message', (message, { address, port }) => {
  if (address === resolver && port === 53) udp.emit(`id ${message.readUInt16BE(0)}`, message)
})
let lastId = 0
const question = (name: string): Packet => ({
  id: ++lastId % 65_536,
  flags: 0x100,
  questions: [{ type: 'A', name }],
})

async function exchange(query: Packet, transport: DnsTransport, signal: AbortSignal): Promise<Buffer> {
  if (transport === 'udp') {
    udp.send(encode(query), 53, resolver)
    return ((await once(udp, `id ${query.id}`, { signal })) as [Buffer])[0]
  }
  const socket = connect({ port: 53, host: resolver, signal }).end(streamEncode(query))
  for await (const message of readFrames(socket, Infinity)) return message
  throw new Error('closed without a response')
}

/** @returns the sorted addresses, or else the response code. */
async function ask(name: string, transport: DnsTransport = 'udp', withinMs = timeoutMs): Promise<string> {
  const response = await exchange(question(name), transport, AbortSignal.timeout(withinMs))
  const { answers = [] } = decode(response)
  const addresses = answers.flatMap((record) => (record.type === 'A' ? record.data : []))
  return addresses.sort().join(' ') || String(codes[response.readUInt16BE(2) & 0xf])
}

const seen: string[] = []
const load = { isRunning: false, results: new Set<string>(), done: Promise.resolve(), rounds: 0 }
const openSockets: Socket[] = []

const calls = {
  ask,
  /**
   * Serves DNS on port 53 of `address`. Resolves `*.example` to the given address, and returns NXDOMAIN for other
   * names.
   */
  async serve(address: string, answer: string): Promise<void> {
    const respond = (message: Buffer) => {
      const { id, questions = [] } = decode(message)
      const { name = '', type } = questions[0] ?? {}
      seen.push(name)
      const exists = name.endsWith('.example')
      const answers = exists && type === 'A' ? [{ type, name, data: answer }] : []
      return encode({ type: 'response', id, flags: exists ? 0x180 : 0x183, questions, answers })
    }
    const serveConnection = async (socket: Socket) => {
      for await (const message of readFrames(socket, Infinity)) await writeFrame(socket, respond(message))
    }
    const socket = createSocket('udp4').bind(53, address)
    socket.on('message', (message, from) => socket.send(respond(message), from.port, from.address))
    const server = createServer((socket) => void serveConnection(socket)).listen(53, address)
    await Promise.all([once(socket, 'listening'), once(server, 'listening')])
  },
  /** Returns the names that `serve` has received queries for. */
  seen: () => seen,
  /** Starts querying the names continuously, over UDP and TCP. */
  startLoad(names: readonly string[]): void {
    const run = async () => {
      for (; load.isRunning; load.rounds++) {
        const asked = names.flatMap((name) => [ask(name, 'udp'), ask(name, 'tcp')])
        for (const result of await Promise.all(asked.map((one) => one.catch(String))))
          load.results.add(result)
        await new Promise((resolve) => setTimeout(resolve, 5))
      }
    }
    load.isRunning = true
    load.done = run()
  },
  rounds: () => load.rounds,
  /** Stops the queries, and returns their distinct results. */
  async stopLoad(): Promise<readonly string[]> {
    load.isRunning = false
    await load.done
    return [...load.results].sort()
  },
  /** Sends `data` on new connections, keeps them open, and never reads. */
  async flood(connections: number, data: Uint8Array): Promise<void> {
    for (let count = 0; count < connections; count++) {
      const socket = connect(53, resolver).pause()
      openSockets.push(socket.on('error', () => socket.destroy()))
      await once(socket, 'connect')
      socket.write(data)
    }
  },
}

export type DnsCalls = typeof calls

serveCalls(calls)
