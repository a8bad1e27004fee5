import { sleep, type Env } from '../../../env/env.js'
import { isInSubnet, parseIp, parseIpSubnet } from '../../../model/ip.js'
import { proxyNetwork, routesOf } from '../../../model/sites.js'
import { connections } from '../../dataplane/ports/listening-sockets.js'
import { stopTimeoutSeconds } from '../container-config.js'
import type { AssignedTask } from '../interface.js'

const pollMs = 100

/**
 * Waits until no proxy has a connection to a site's task, but at most for its stop grace period. Many servers drop their
 * open requests at the stop signal. A proxy soon closes a connection that has none.
 * @param sandbox the path of the container's network namespace.
 */
export async function untilRequestsEnd(
  env: Env,
  task: AssignedTask,
  sandbox: string,
  signal: AbortSignal,
): Promise<void> {
  const ports = routesOf(task.serviceAnnotations.labels).map(({ port }) => `tcp/${port}`)
  const subnet = parseIpSubnet(
    task.networks.find(({ network }) => network.id === proxyNetwork.id)?.addresses[0] ?? '',
  )
  if (subnet === undefined || ports.length === 0) return
  const isInUse = () =>
    connections(sandbox).some(({ port, address }) => {
      const peer = ports.includes(port) ? parseIp(address) : undefined
      return peer !== undefined && isInSubnet(subnet, peer)
    })
  const endMs = env.monotonicMs() + 1000 * stopTimeoutSeconds(task)
  try {
    while (env.monotonicMs() < endMs && isInUse()) await sleep(env, pollMs, signal)
  } catch (error) {
    signal.throwIfAborted()
    env.log.warn(
      { task: task.id, err: error },
      "cannot list a container's connections; not waiting for its requests",
    )
  }
}
