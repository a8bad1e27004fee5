// Lets a site's open HTTP requests finish before its container is stopped. A site is a service with the label
// `skep.http`, to which Skep's HTTP proxies route requests. A stream is a long-lived connection, such as a WebSocket.
import { sleep, type Env } from '../../../env/env.js'
import { isInSubnet, parseIp, parseIpSubnet, withoutPrefix } from '../../../model/networks/ip.js'
import { proxyNetwork, parseRoutes } from '../../../model/services/sites.js'
import { markedClients } from '../../dataplane/apply/connections.js'
import { hostKernel } from '../../dataplane/apply/host-kernel.js'
import { getNamespaceName } from '../../dataplane/interface.js'
import { streamMark } from '../../dataplane/plan/stream-marks.js'
import { connections, destroySockets, type TcpConnection } from '../../dataplane/ports/listening-sockets.js'
import { stopTimeoutSeconds } from '../../../model/tasks/task-predicates.js'
import type { AssignedTask } from '../interface.js'

const pollMs = 100
/** A request that is older than this probably never ends. It may be a stream that the proxy did not recognize. */
const longestRequestMs = 20_000
/** The time that a server gets after its stop signal to close its streams by itself. */
const closeStreamsMs = 300

/** The connections from the proxies to a task. */
export interface ProxyConnections {
  list(): readonly TcpConnection[]
  /** Returns the connections among `open` that carry a WebSocket or an event stream. */
  streamsAmong(open: readonly TcpConnection[]): Promise<ReadonlySet<TcpConnection>>
  reset(open: Iterable<TcpConnection>): void
}

export interface SiteStop {
  readonly task: AssignedTask
  readonly connections: ProxyConnections
  /** Whether another task takes the site's new requests. */
  isServed(): boolean
  /** Sends the stop signal, and resolves when the container has ended. */
  stop(): Promise<unknown>
}

/**
 * Stops a site's task once the proxies have closed their connections, or after its stop grace period. Many servers drop
 * their open requests at the stop signal. The proxies soon close idle connections.
 *
 * If no other task serves the site, visitors are waiting for this task's replacement. In that case streams do not delay
 * the stop. They are reset after the signal, because some servers do not exit while a stream is open.
 */
export async function stopAfterRequests(env: Env, site: SiteStop, signal: AbortSignal): Promise<void> {
  const { task, connections: proxied } = site
  const beganMs = env.monotonicMs()
  async function mustWait(): Promise<boolean> {
    const open = proxied.list()
    const waitedMs = env.monotonicMs() - beganMs
    if (open.length === 0 || waitedMs >= 1000 * stopTimeoutSeconds(task)) return false
    if (site.isServed()) return true
    const streams = await proxied.streamsAmong(open)
    const requests = open.filter((connection) => !streams.has(connection))
    return requests.some(({ peerSilentMs }) => Math.max(peerSilentMs, waitedMs) < longestRequestMs)
  }
  async function resetStreams(): Promise<void> {
    if (!site.isServed()) proxied.reset(await proxied.streamsAmong(proxied.list()))
  }
  const warn = (err: unknown) =>
    env.log.warn({ task: task.id, err }, "cannot drain a container's connections; stopping it anyway")
  while (await mustWait().catch(warn)) await sleep(env, pollMs, signal)
  const cancelReset = env.after(closeStreamsMs, () => void resetStreams().catch(warn))
  await site.stop().finally(cancelReset)
}

/**
 * Returns access to the proxies' connections to a task. Undefined unless the task belongs to a site.
 * @param sandbox the path of the container's network namespace.
 */
export function proxyConnections(task: AssignedTask, sandbox: string): ProxyConnections | undefined {
  const ports = parseRoutes(task.serviceAnnotations.labels).map(({ port }) => port)
  const [address = ''] = task.networks.find(({ network }) => network.id === proxyNetwork.id)?.addresses ?? []
  const subnet = parseIpSubnet(address)
  if (subnet === undefined || ports.length === 0) return undefined
  return {
    list: () =>
      connections(sandbox).filter(({ port, peerAddress }) => {
        if (!ports.includes(port)) return false
        const peer = parseIp(peerAddress)
        return peer !== undefined && isInSubnet(subnet, peer)
      }),
    async streamsAmong(open) {
      if (open.length === 0) return new Set()
      const marked = await markedClients(
        hostKernel,
        getNamespaceName(proxyNetwork.id),
        withoutPrefix(address),
        streamMark,
      )
      return new Set(open.filter(({ peerAddress, peerPort }) => marked.has(`${peerAddress}:${peerPort}`)))
    },
    reset: (open) => destroySockets(sandbox, open),
  }
}
