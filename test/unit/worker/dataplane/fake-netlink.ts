import { mkdtempSync, openSync, readFileSync, realpathSync, rmSync, truncateSync } from 'node:fs'
import { constants, tmpdir } from 'node:os'
import { join } from 'node:path'
import type { TestContext } from 'node:test'
import type { EntryEvent } from '../../../../src/worker/dataplane/netlink/route-events.js'
import { encodeRequest } from '../../../../src/worker/dataplane/netlink/requests.js'
import { libc, SystemCallError } from '../../../../src/env/libc.js'
import {
  decodeMessages,
  encodeAttribute,
  encodeMessage,
  type NetlinkMessage,
  type NetlinkRequest,
} from '../../../../src/worker/dataplane/netlink/messages.js'
import { openFiles } from './fake-root.js'

const { EAGAIN, ENOBUFS, EPERM } = constants.errno

/** A message from the kernel, or the loss of messages because a socket's buffer was full. */
export type Received = NetlinkRequest | 'overrun'

interface FakeSocket {
  /** The domain, type and protocol. */
  readonly kind: readonly number[]
  readonly namespace: string | undefined
  /** The socket's descriptor belongs to this file, which collects what is written to it. */
  readonly path: string
  /** The options that were set, as `level option value`. */
  readonly options: string[]
  readonly inbox: (Buffer | 'overrun')[]
  wake?: (() => void) | undefined
}

/** A kernel behind `libc` that has only sockets. It responds as the test says. */
export class FakeNetlink {
  readonly sockets: FakeSocket[] = []
  readonly requests: NetlinkMessage[] = []
  respond: (request: NetlinkMessage) => readonly Received[] = () => []
  getsockopt: (level: number, option: number, value: Buffer) => number = () => 0
  /** Matches the socket options that the process may not set. */
  forbidden = /^$/
  readonly #directory = realpathSync(mkdtempSync(join(tmpdir(), 'skep-netlink-')))
  readonly #byFd = new Map<number, FakeSocket>()
  #namespace: string | undefined

  readonly #calls = {
    poll: (fd: number, ...args: unknown[]) => {
      const socket = this.#socket(fd)
      const start = (wake: unknown) => void (socket.wake = wake as () => void)
      const stop = () => start(undefined)
      start(args[0])
      return { start, stop, close: stop, ref: () => undefined, unref: () => undefined }
    },
    inNamespace: (path: string | undefined, work: () => unknown) => {
      this.#namespace = path
      return work()
    },
    socket: (...kind: number[]) => {
      const path = join(this.#directory, String(this.sockets.length))
      const socket = { kind, path, namespace: this.#namespace, options: [], inbox: [] }
      const fd = openSync(path, 'a')
      this.sockets.push(socket)
      this.#byFd.set(fd, socket)
      return fd
    },
    bind: (_fd: number, address: Buffer) => (address[0] === 16 ? 0 : fail('not a netlink address')),
    setsockopt: (fd: number, level: number, option: number, [value]: Int32Array) => {
      const text = `${level} ${option} ${value}`
      if (this.forbidden.test(text)) throw new SystemCallError('setsockopt', EPERM)
      this.#socket(fd).options.push(text)
      return 0
    },
    getsockopt: (_fd: number, level: number, option: number, value: Buffer) =>
      this.getsockopt(level, option, value),
    send: (fd: number, datagram: Buffer) => this.#handle(this.#socket(fd), datagram),
    recv: (fd: number, buffer: Buffer) => {
      const socket = this.#socket(fd)
      if (this.#handle(socket, readFileSync(socket.path)) > 0) truncateSync(socket.path)
      const next = socket.inbox.shift()
      return next === undefined ? -EAGAIN : next === 'overrun' ? -ENOBUFS : next.copy(buffer)
    },
  }

  constructor(t: TestContext) {
    const real = { ...libc }
    Object.assign(libc, this.#calls)
    t.after(() => Object.assign(libc, real))
    t.after(() => rmSync(this.#directory, { recursive: true }))
  }

  get openSockets(): number {
    return openFiles().filter((path) => path.startsWith(this.#directory)).length
  }

  /** Sends notifications to the sockets in a namespace that have joined a multicast group. */
  notify(protocol: 'route' | 'netfilter', namespace: string | undefined, ...messages: Received[]): void {
    const [number, group] = protocol === 'route' ? [0, '270 1 1'] : [12, '270 1 7']
    for (const socket of this.sockets) {
      if (socket.kind[2] !== number || socket.namespace !== namespace || !socket.options.includes(group))
        continue
      socket.inbox.push(...messages.map((message) => datagramOf(message, 0)))
      socket.wake?.()
    }
  }

  #handle(socket: FakeSocket, datagram: Buffer): number {
    for (const request of decodeMessages(datagram)) {
      this.requests.push(request)
      socket.inbox.push(...this.respond(request).map((message) => datagramOf(message, request.sequence)))
    }
    return datagram.length
  }

  #socket(fd: number): FakeSocket {
    return this.#byFd.get(fd) ?? fail(`${fd} is not a socket`)
  }
}

function fail(message: string): never {
  throw new Error(message)
}

const datagramOf = (message: Received, sequence: number) =>
  message === 'overrun' ? message : encodeMessage(message, sequence)

/** Returns the message that reports a change, which is given in the words of `ip`. Requests have the same format. */
export function messageOf(command: string, index = 5): NetlinkRequest {
  const [object, verb, subject = '', ...rest] = command.split(' ')
  const after = (word: string) => (rest.includes(word) ? rest[rest.indexOf(word) + 1] : undefined)
  const device = after('dev') ?? ''
  const table = Number(after('table')) || undefined
  const entries: Record<string, EntryEvent['entry']> = {
    addr: { kind: 'address', device, address: subject },
    route: { kind: 'route', device, destination: subject, table, via: after('via') },
    neigh: { kind: 'neighbour', device, address: subject, mac: after('lladdr') ?? '' },
    fdb: { kind: 'fdb entry', device, mac: subject, destination: after('dst') ?? '' },
  }
  const entry = entries[object ?? ''] ?? fail(command)
  const message = encodeRequest({ verb: verb === 'del' ? 'delete' : 'set', entry }, index)
  if (object === 'route') message.payload.writeUInt8(Number(after('proto') ?? 0), 5)
  return message
}

/**
 * Returns the message that describes a link. Type 17 reports its deletion.
 * @param state `up`, or the MTU of a link that is down.
 */
export function linkMessage(
  index: number,
  device: string,
  state: 'up' | number = 'up',
  type = 16,
): NetlinkRequest {
  const { payload } = encodeRequest(
    state === 'up'
      ? { verb: 'bring up', device }
      : { verb: 'set', entry: { kind: 'MTU', device, mtu: state } },
    index,
  )
  payload.writeInt32LE(index, 4)
  return { type, flags: 0, payload }
}

/** Returns an `NLMSG_ERROR`. With the error number 0, it is an acknowledgement. */
export function errorMessage(errno: number, ...explanation: string[]): NetlinkRequest {
  const header = Buffer.alloc(20, 0xff)
  header.writeInt32LE(-errno)
  const payload = Buffer.concat([header, ...explanation.map((text) => encodeAttribute(1, text))])
  return { type: 2, flags: 0, payload }
}
