import { closeSync, openSync } from 'node:fs'
import { chunksOf } from '../../../env/chunks.js'
import { SerialQueue } from '../../../env/serial-queue.js'
import { errorText } from '../../../model/errors.js'
import { ifinfomsgBytes, IFLA, RTM_DELLINK, RTM_NEWLINK } from './constants.js'
import { deleteLink, getLink, type IpCommand } from './ip-commands.js'
import { SystemCallError, type Libc } from './libc.js'
import { attributeText, decodeAttributes, type NetlinkMessage } from './messages.js'
import { NetlinkSocket } from './socket.js'

const RTNLGRP_LINK = 1
/** Number of requests per batch. All their responses must fit into a socket's default receive buffer. */
const requestsAtOnce = 32

/**
 * Changes links, addresses, routes and neighbours through netlink. These requests take one global kernel lock, which
 * the engine often holds for many milliseconds. So they run in libuv's thread pool, on at most three of its four
 * threads.
 */
export class RouteChanges {
  readonly #libc: Libc
  readonly #pathOf: (namespace: string) => string
  readonly #changes = new SerialQueue()
  readonly #deletions = [new SerialQueue(), new SerialQueue()] as const
  #deletionCount = 0

  /** @param pathOf returns the path of a named network namespace. */
  constructor(libc: Libc, pathOf: (namespace: string) => string) {
    this.#libc = libc
    this.#pathOf = pathOf
  }

  /**
   * Runs all commands in order, even if some fail. A command must not need the interface index of a device that is
   * created in the same call.
   * @param namespace undefined for the host's namespace.
   * @returns the error of each failed command, keyed by its position in `commands`.
   * @throws if the namespace does not exist.
   */
  run(namespace: string | undefined, commands: readonly IpCommand[]): Promise<ReadonlyMap<number, string>> {
    return this.#changes.run(async () => {
      const socket = this.#open(namespace)
      const files: number[] = []
      const namespaceFd = (name: string) => {
        const fd = openSync(this.#pathOf(name), 'r')
        files.push(fd)
        return fd
      }
      try {
        const indexes = await indexesOf(socket, commands)
        const failures = new Map<number, string>()
        for (const chunk of chunksOf([...commands.entries()], requestsAtOnce)) {
          const sent = chunk.flatMap(([at, { device, request }]) => {
            try {
              const index = device === undefined ? 0 : indexes.get(device)
              if (index === undefined) throw new Error(`Cannot find device "${device}"`)
              return { at, request: request({ index, namespaceFd }) }
            } catch (error) {
              failures.set(at, errorText(error))
              return []
            }
          })
          const results = await socket.requestInPool(sent.map(({ request }) => request))
          for (const [position, { at }] of sent.entries()) {
            const result = results[position]
            if (result instanceof SystemCallError) failures.set(at, result.reason)
          }
        }
        return failures
      } finally {
        socket.close()
        for (const fd of files) closeSync(fd)
      }
    })
  }

  /**
   * Deletes a link. Resolves as soon as the device is gone, without waiting the 20 ms or more that the kernel needs to
   * free it.
   * @throws if the kernel refuses, or the namespace does not exist.
   */
  deleteLink(namespace: string | undefined, name: string): Promise<void> {
    const queue = this.#deletions[this.#deletionCount++ % 2 === 0 ? 0 : 1]
    return new Promise((resolve, reject) => {
      queue.run(() => this.#delete(namespace, name, resolve)).then(resolve, reject)
    })
  }

  async #delete(namespace: string | undefined, name: string, onGone: () => void): Promise<void> {
    const sockets: NetlinkSocket[] = []
    try {
      const events = this.#open(namespace, [RTNLGRP_LINK])
      sockets.push(events)
      events.onReadable(() => {
        if (events.receive().messages.some((one) => one.type === RTM_DELLINK && nameOf(one) === name))
          onGone()
      })
      const socket = this.#open(namespace)
      sockets.push(socket)
      const [result] = await socket.requestInPool([deleteLink(name)])
      if (!(result instanceof SystemCallError)) return
      throw new Error(result.code === 'ENODEV' ? `Cannot find device "${name}"` : result.reason)
    } finally {
      for (const socket of sockets) socket.close()
    }
  }

  #open(name: string | undefined, groups: readonly number[] = []): NetlinkSocket {
    const namespace = name === undefined ? undefined : this.#pathOf(name)
    return new NetlinkSocket(this.#libc, { protocol: 'route', namespace, groups })
  }
}

/** Looks up interface indexes by name. Avoids `SIOCGIFINDEX`, which runs `modprobe` for a missing device. */
async function indexesOf(
  socket: NetlinkSocket,
  commands: readonly IpCommand[],
): Promise<ReadonlyMap<string, number>> {
  const indexes = new Map<string, number>()
  for (const names of chunksOf(
    [...new Set(commands.flatMap(({ device }) => device ?? []))],
    requestsAtOnce,
  )) {
    for (const result of await socket.requestInPool(names.map(getLink))) {
      if (result instanceof SystemCallError || result?.type !== RTM_NEWLINK) continue
      indexes.set(nameOf(result), result.payload.readInt32LE(4))
    }
  }
  return indexes
}

const nameOf = ({ payload }: NetlinkMessage) =>
  attributeText(decodeAttributes(payload, ifinfomsgBytes).get(IFLA.IFNAME))
