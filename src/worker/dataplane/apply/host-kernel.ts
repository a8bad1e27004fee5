import { closeSync, openSync, write, writeSync } from 'node:fs'
import { promisify } from 'node:util'
import { splitIntoChunks } from '../../../env/chunks.js'
import { groupBy } from '../../../env/group-by.js'
import { cFunctionInPool, libc, SystemCallError } from '../../../env/libc.js'
import { SerialQueue } from '../../../env/serial-queue.js'
import { systemFiles } from '../../../env/system-files.js'
import { isIpv6 } from '../addresses.js'
import {
  decodeConnection,
  deleteConnection,
  listConnections,
  type ConntrackEntry,
} from '../netlink/conntrack.js'
import { AF_INET, AF_INET6, SOCK_RAW_NONBLOCK_CLOEXEC } from '../netlink/constants.js'
import {
  formatOperation,
  ownProtocol,
  sysctlEntry,
  type Link,
  type KernelOperation,
} from '../netlink/entries.js'
import { socketAddress, type NetlinkRequest } from '../netlink/messages.js'
import {
  addLink,
  deleteLink,
  getLink,
  listEntries,
  listLinks,
  listRoutes,
  encodeRequest,
} from '../netlink/requests.js'
import { decodeLinkEvent, decodeRouteEvent } from '../netlink/route-events.js'
import { NetlinkSocket, type NetlinkOptions } from '../netlink/socket.js'
import { KernelError, namespacePath, sysctlPath, type Kernel, type Listing } from './kernel.js'
import { HostCommandRunner } from './command-runner.js'
import { ticklePacket, type Tickle } from './tickle.js'

const RTNLGRP_LINK = 1
const IPPROTO_RAW = 255
const sendInPool = cFunctionInPool('long', 'sendto', 'int, void *, size_t, int, void *, int')
/** Number of requests per batch. All their responses must fit into a socket's default receive buffer. */
const requestsAtOnce = 32
/** Sysctls that the kernel sets without taking a lock. Writing other ones may block the thread. */
const lockFree = /\.(rp_filter|route_localnet|send_redirects|proxy_arp|proxy_delay|accept_dad)$/

type WithSocket = <T>(
  namespace: string | undefined,
  action: string,
  work: (socket: NetlinkSocket) => Promise<T>,
) => Promise<T>

/**
 * Implements `Kernel` through netlink and `/proc/sys`. Netlink requests take one global lock, which the engine often
 * holds for many milliseconds. So they run in libuv's thread pool, on at most three of its four threads.
 */
class HostKernel extends HostCommandRunner implements Kernel {
  readonly #routes = new SerialQueue()
  readonly #withSocket: WithSocket = (...args) =>
    this.#routes.run(() => createSocketRunner({ protocol: 'route' })(...args))
  /** Listing a large conntrack table is slow. So conntrack has its own queue, and does not delay route changes. */
  readonly #withConntrack = createSocketRunner({ protocol: 'netfilter', poolQueue: new SerialQueue() })
  /** Deleting a link blocks a thread for 20 ms or more, so deletions alternate between two queues of their own. */
  readonly #deletions = [new SerialQueue(), new SerialQueue()] as const
  #deletionCount = 0

  list(namespace: string | undefined, sysctls: readonly string[] = []): Promise<Listing> {
    return this.#dump(namespace, listEntries(namespace === undefined ? ownProtocol : 0), sysctls)
  }

  async listLinks(namespace: string | undefined): Promise<Listing['links']> {
    return (await this.#dump(namespace, [])).links
  }

  listRoutes(namespace: string): Promise<Listing> {
    return this.#dump(namespace, [listRoutes(0)])
  }

  /** Lists the links, whose names the entries need, and then the entries that `requests` ask for. */
  #dump(
    namespace: string | undefined,
    requests: readonly NetlinkRequest[],
    sysctls: readonly string[] = [],
  ): Promise<Listing> {
    return this.#withSocket(namespace, 'read the network', async (socket) => {
      const links = await socket.dumpInPool(listLinks, decodeLinkEvent)
      const names = new Map(links.map(({ index, name }) => [index, name]))
      const dumps = []
      for (const request of requests)
        dumps.push(
          await socket.dumpInPool(request, (message) =>
            decodeRouteEvent(message, (index) => names.get(index)),
          ),
        )
      return {
        links,
        entries: dumps.flat().filter((event) => event.kind === 'entry'),
        sysctls:
          sysctls.length === 0 ? [] : libc.inNamespace(getPath(namespace), () => sysctls.flatMap(readSysctl)),
      }
    })
  }

  async change(namespace: string | undefined, operations: readonly KernelOperation[]) {
    const failures = new Map<KernelOperation, KernelError>()
    const fail = (operation: KernelOperation, error: unknown) =>
      failures.set(operation, new KernelError(formatOperation(operation), error))
    const requests = operations.filter(({ entry }) => entry?.kind !== 'sysctl')
    if (requests.length > 0)
      await this.#withSocket(namespace, 'change the network', (socket) => sendAll(socket, requests, fail))
    for (const operation of operations) {
      if (operation.entry?.kind !== 'sysctl') continue
      const { key, value } = operation.entry
      await writeSysctl(namespace, key, value).catch((error: unknown) => fail(operation, error))
    }
    return failures
  }

  addLink(namespace: string | undefined, link: Link): Promise<void> {
    // The request comes from the host's namespace, because a VXLAN device's UDP socket stays where it was requested.
    return this.#withSocket(undefined, `add link ${link.name}`, async (socket) => {
      const files: number[] = []
      const getFd = (name: string | undefined) => {
        if (name === undefined) return undefined
        files.push(openSync(namespacePath(name), 'r'))
        return files.at(-1)
      }
      try {
        const [result] = await socket.requestInPool([addLink(namespace, link, getFd)])
        if (result instanceof SystemCallError) throw result
      } finally {
        for (const fd of files) closeSync(fd)
      }
    })
  }

  async deleteLink(namespace: string | undefined, name: string): Promise<void> {
    const queue = this.#deletions[this.#deletionCount++ % 2 === 0 ? 0 : 1]
    try {
      await new Promise<void>((resolve, reject) => {
        queue.run(() => requestDeletion(namespace, name, resolve)).then(resolve, reject)
      })
    } catch (cause) {
      const error = new KernelError(`delete link ${name}`, cause)
      if (error.code !== 'ENODEV' && error.code !== 'ENOENT') throw error
    }
  }

  connections(namespace: string | undefined, matches: (connection: ConntrackEntry) => boolean) {
    return this.#withConntrack(namespace, 'list connections', async (socket) => {
      // Skip the dump if this namespace has no entry, because a dump scans the one table that all namespaces share.
      const [count] = libc.inNamespace(getPath(namespace), () =>
        readSysctl('net.netfilter.nf_conntrack_count'),
      )
      if (count?.value === '0') return []
      return socket.dumpInPool(listConnections, (message) => {
        const connection = decodeConnection(message)
        return connection && matches(connection) ? connection : undefined
      })
    })
  }

  async deleteConnections(
    namespace: string | undefined,
    connections: readonly ConntrackEntry[],
  ): Promise<void> {
    if (connections.length === 0) return
    await this.#withConntrack(namespace, 'delete connections', async (socket) => {
      for (const chunk of splitIntoChunks(connections, requestsAtOnce))
        for (const result of await socket.requestInPool(chunk.map(deleteConnection)))
          if (result instanceof SystemCallError && result.code !== 'ENOENT') throw result
    })
  }

  async tickle(namespace: string, tickles: readonly Tickle[]): Promise<void> {
    for (const [family, some] of groupBy(tickles, ({ to }) => (isIpv6(to.address) ? AF_INET6 : AF_INET))) {
      let fd: number | undefined
      try {
        fd = libc.inNamespace(getPath(namespace), () =>
          libc.socket(family, SOCK_RAW_NONBLOCK_CLOEXEC, IPPROTO_RAW),
        )
        for (const tickle of some) {
          const packet = ticklePacket(tickle)
          const address = socketAddress(tickle.to.address)
          await sendInPool(fd, packet, packet.length, 0, address, address.length)
        }
      } catch (error) {
        throw new KernelError('reset connections', error)
      } finally {
        if (fd !== undefined) closeSync(fd)
      }
    }
  }
}

/**
 * Returns a function that opens a netlink socket, runs `work` on it and closes it. A failure becomes a `KernelError`
 * with the message `cannot <action>: …`.
 */
function createSocketRunner(options: NetlinkOptions): WithSocket {
  return async (namespace, action, work) => {
    let socket: NetlinkSocket | undefined
    try {
      socket = new NetlinkSocket({ ...options, namespace: getPath(namespace) })
      return await work(socket)
    } catch (error) {
      throw new KernelError(action, error)
    } finally {
      socket?.close()
    }
  }
}

/** This host's kernel. The whole process shares it, to limit the use of threads. */
export const hostKernel: Kernel = new HostKernel()

const getPath = (namespace: string | undefined) => namespace && namespacePath(namespace)

const open = (namespace: string | undefined, groups: readonly number[] = []) =>
  new NetlinkSocket({ protocol: 'route', namespace: getPath(namespace), groups })

async function sendAll(
  socket: NetlinkSocket,
  operations: readonly KernelOperation[],
  fail: (operation: KernelOperation, error: unknown) => void,
): Promise<void> {
  const indexes = await lookUpIndexes(socket, new Set(operations.flatMap(({ entry }) => entry?.device ?? [])))
  for (const chunk of splitIntoChunks(operations, requestsAtOnce)) {
    const sent = chunk.flatMap((operation) => {
      try {
        const device = operation.entry?.device
        const index = device === undefined ? 0 : indexes.get(device)
        if (index === undefined) throw new Error('no such device')
        return { operation, request: encodeRequest(operation, index) }
      } catch (error) {
        fail(operation, error)
        return []
      }
    })
    const results = await socket.requestInPool(sent.map(({ request }) => request))
    for (const [at, { operation }] of sent.entries())
      if (results[at] instanceof SystemCallError) fail(operation, results[at])
  }
}

/** Looks up interface indexes by name. Avoids `SIOCGIFINDEX`, which runs `modprobe` for a missing device. */
async function lookUpIndexes(socket: NetlinkSocket, devices: ReadonlySet<string>) {
  const indexes = new Map<string, number>()
  for (const names of splitIntoChunks([...devices], requestsAtOnce)) {
    for (const result of await socket.requestInPool(names.map(getLink))) {
      const link = result instanceof SystemCallError ? undefined : result && decodeLinkEvent(result)
      if (link !== undefined) indexes.set(link.name, link.index)
    }
  }
  return indexes
}

/** @param onGone is called when the kernel reports the deletion, which is long before it responds to the request. */
async function requestDeletion(namespace: string | undefined, name: string, onGone: () => void) {
  const events = open(namespace, [RTNLGRP_LINK])
  let socket: NetlinkSocket | undefined
  try {
    events.onReadable(() => {
      const links = events.receive().messages.map(decodeLinkEvent)
      if (links.some((link) => link?.name === name && link.isDeleted)) onGone()
    })
    socket = open(namespace)
    const [result] = await socket.requestInPool([deleteLink(name)])
    if (result instanceof SystemCallError) throw result
  } finally {
    events.close()
    socket?.close()
  }
}

/** Returns no entry if the sysctl's device has been deleted. */
function readSysctl(key: string) {
  const value = systemFiles.read(sysctlPath(key))
  return value === undefined ? [] : [sysctlEntry(key, value.trim())]
}

async function writeSysctl(namespace: string | undefined, key: string, value: string): Promise<void> {
  const fd = libc.inNamespace(getPath(namespace), () => openSync(sysctlPath(key), 'r+'))
  try {
    if (lockFree.test(key)) writeSync(fd, value)
    else await promisify(write)(fd, value)
  } finally {
    closeSync(fd)
  }
}
