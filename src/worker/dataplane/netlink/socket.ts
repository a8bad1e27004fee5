import { closeSync, write } from 'node:fs'
import { constants } from 'node:os'
import { promisify } from 'node:util'
import { NLM_F_REQUEST, NLMSG_ERROR } from './constants.js'
import { SystemCallError, type Libc } from './libc.js'
import {
  attributeText,
  decodeAttributes,
  decodeMessages,
  encodeMessage,
  type NetlinkMessage,
  type NetlinkRequest,
} from './messages.js'

const { EAGAIN, ENOBUFS, EPERM } = constants.errno
const AF_NETLINK = 16
const SOCK_RAW_NONBLOCK_CLOEXEC = 3 | 0x800 | 0x8_0000
const SOL_SOCKET = 1
const SO_RCVBUF = 8
const SO_RCVBUFFORCE = 33
const SOL_NETLINK = 270
const NETLINK_ADD_MEMBERSHIP = 1
const NETLINK_CAP_ACK = 10
const NETLINK_EXT_ACK = 11
const NLM_F_REQUEST_ACK = 1 | 4
const NLMSG_DONE = 3
const NLMSGERR_ATTR_MSG = 1
/** Size of `struct nlmsgerr`: the error code and the header of the failed request. */
const errorBytes = 20
/** Size of `struct sockaddr_nl`. */
const addressBytes = 12

const protocols = { route: 0, sockets: 4, netfilter: 12 } as const

export interface NetlinkOptions {
  readonly protocol: keyof typeof protocols
  /** Path of a network namespace, which the socket keeps alive. Default: the namespace of this process. */
  readonly namespace?: string | undefined
  /** Multicast groups, such as `RTNLGRP_LINK`. A socket with groups must not make requests. */
  readonly groups?: readonly number[]
  /** Size of the receive buffer. The kernel drops messages when it is full. Default: `net.core.rmem_default`. */
  readonly bufferBytes?: number
}

export interface NetlinkBatch {
  readonly messages: readonly NetlinkMessage[]
  /** True if the kernel has dropped messages because the socket's buffer was full. */
  readonly isOverrun: boolean
}

const bindCalls = ({ bind }: Libc) => ({
  socket: bind('int', 'socket', 'int, int, int'),
  bind: bind('int', 'bind', 'int, void *, int'),
  setsockopt: bind('int', 'setsockopt', 'int, int, int, void *, int', EPERM),
  send: bind('long', 'send', 'int, void *, size_t, int'),
  recv: bind('long', 'recv', 'int, void *, size_t, int', EAGAIN, ENOBUFS),
  /** A receive buffer that is larger than any datagram from the kernel. */
  scratch: Buffer.allocUnsafeSlow(65_536),
})
let bound: ReturnType<typeof bindCalls> | undefined

/** A netlink socket that is polled by the event loop. Methods throw {@link SystemCallError} on failure. */
export class NetlinkSocket {
  readonly #libc: Libc
  readonly #calls: ReturnType<typeof bindCalls>
  /** The file descriptor. Set to -1 on `close`, because the number may then be reused for another file. */
  #fd: number
  #poll: ReturnType<Libc['poll']> | undefined
  #sequence = 0

  constructor(libc: Libc, { protocol, namespace, groups = [], bufferBytes }: NetlinkOptions) {
    const calls = (bound ??= bindCalls(libc))
    this.#libc = libc
    this.#calls = calls
    this.#fd = libc.inNamespace(namespace, () =>
      calls.socket(AF_NETLINK, SOCK_RAW_NONBLOCK_CLOEXEC, protocols[protocol]),
    )
    try {
      const address = Buffer.alloc(addressBytes)
      address.writeUInt16LE(AF_NETLINK)
      calls.bind(this.#fd, address, addressBytes)
      this.#set(SOL_NETLINK, NETLINK_CAP_ACK, 1)
      this.#set(SOL_NETLINK, NETLINK_EXT_ACK, 1)
      // Falls back to SO_RCVBUF, because root in a user namespace may not exceed `net.core.rmem_max`.
      if (bufferBytes !== undefined && !this.#trySet(SOL_SOCKET, SO_RCVBUFFORCE, bufferBytes))
        this.#set(SOL_SOCKET, SO_RCVBUF, bufferBytes)
      for (const group of groups) this.#set(SOL_NETLINK, NETLINK_ADD_MEMBERSHIP, group)
    } catch (error) {
      this.close()
      throw error
    }
  }

  /** Sends encoded messages. The kernel processes them synchronously, which blocks the thread until it is done. */
  send(datagram: Buffer): void {
    this.#calls.send(this.#fd, datagram, datagram.length, 0)
  }

  /** Reads all messages that have arrived, without blocking. */
  receive(): NetlinkBatch {
    const { recv, scratch } = this.#calls
    const messages: NetlinkMessage[] = []
    let isOverrun = false
    for (;;) {
      const length = recv(this.#fd, scratch, scratch.length, 0)
      if (length === -EAGAIN) return { messages, isOverrun }
      if (length === -ENOBUFS) isOverrun = true
      else messages.push(...decodeMessages(Buffer.from(scratch.subarray(0, length))))
    }
  }

  /**
   * Sends one request, which may be a dump, and returns the responses without the acknowledgement.
   * @throws {SystemCallError} with the kernel's reason if it refuses the request.
   */
  request({ type, flags, payload }: NetlinkRequest): readonly NetlinkMessage[] {
    const sequence = (this.#sequence = (this.#sequence + 1) >>> 0)
    this.send(encodeMessage({ type, flags: flags | NLM_F_REQUEST_ACK, payload }, sequence))
    const responses = this.receive().messages.filter((message) => message.sequence === sequence)
    for (const response of responses) {
      const error = refusalOf(response)
      if (error !== undefined) throw error
    }
    return responses.filter((response) => !isEnd(response))
  }

  /**
   * Sends requests from libuv's thread pool, so that the event loop does not wait for the kernel's locks. No request
   * may be a dump. Do not use or close the socket until this resolves.
   * @returns for each request its error, its response, or undefined if it succeeded without a response.
   */
  async requestInPool(
    requests: readonly NetlinkRequest[],
  ): Promise<readonly (SystemCallError | NetlinkMessage | undefined)[]> {
    const encoded = requests.map((one, at) => encodeMessage({ ...one, flags: one.flags | NLM_F_REQUEST }, at))
    if (encoded.length === 0) return []
    await promisify(write)(this.#fd, Buffer.concat(encoded))
    const { messages, isOverrun } = this.receive()
    if (isOverrun) throw new SystemCallError('recv', ENOBUFS)
    const results = new Map(messages.map((message) => [message.sequence, refusalOf(message) ?? message]))
    return requests.map((_, at) => results.get(at))
  }

  /**
   * Calls `listener` when `receive` has something to return. The listener must call `receive`. Waiting takes no thread
   * and no timer, and does not keep the process alive.
   */
  onReadable(listener: () => void): void {
    const wake = () => {
      this.#poll?.stop()
      // Run the listener later, because Node.js does not run microtasks after a native callback from koffi (the FFI).
      setImmediate(() => {
        if (this.#poll === undefined) return
        // Restarting the poll also recovers from a buffer overrun, after which libuv stops polling.
        this.#poll.start(wake)
        listener()
      })
    }
    this.#poll = this.#libc.poll(this.#fd, wake)
    this.#poll.unref()
  }

  close(): void {
    this.#poll?.close()
    this.#poll = undefined
    if (this.#fd !== -1) closeSync(this.#fd)
    this.#fd = -1
  }

  #trySet(level: number, option: number, value: number): boolean {
    return this.#calls.setsockopt(this.#fd, level, option, Int32Array.of(value), 4) === 0
  }

  #set(level: number, option: number, value: number): void {
    if (!this.#trySet(level, option, value)) throw new SystemCallError('setsockopt', EPERM)
  }
}

const isEnd = ({ type }: NetlinkMessage) => type === NLMSG_ERROR || type === NLMSG_DONE

/** The error that a response reports, if any. */
function refusalOf(response: NetlinkMessage): SystemCallError | undefined {
  const errno = isEnd(response) && response.payload.length >= 4 ? -response.payload.readInt32LE(0) : 0
  if (errno <= 0) return undefined
  const details = decodeAttributes(response.payload, response.type === NLMSG_ERROR ? errorBytes : 4)
  return new SystemCallError('netlink', errno, attributeText(details.get(NLMSGERR_ATTR_MSG)))
}
