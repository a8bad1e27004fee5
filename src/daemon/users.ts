import type { Env } from '../env/env.js'
import { memoize } from '../env/memoize.js'
import type { Manager } from '../manager/manager.js'
import { getCluster } from '../model/cluster/cluster-of.js'
import { readValidLabel } from '../model/labels/index.js'
import { defaultClusterPort, parseHostPort } from '../node/cluster-port/addresses.js'
import type { Node } from '../node/node.js'
import type { UserPort, UserPortSettings } from './user-port.js'

/** How often to check whether this node is a manager, and to retry a port that is in use. */
const checkEveryMs = 1000

/**
 * Keeps the TLS port for users (`UserPort`) open while this node is a manager, with the settings from the swarm's
 * labels. Returns a function that closes it.
 */
export function serveUsers(env: Env, node: Node, hostname: string, port: UserPort): () => void {
  let cancel: (() => void) | undefined
  let isStopped = false
  const schedule = (delayMs: number) => {
    cancel?.()
    if (!isStopped) cancel = env.after(delayMs, check)
  }
  // Memoized, so that it subscribes only once to each manager instance.
  const follow = memoize((manager: Manager) => manager.onSettingsChanged(() => schedule(0)))
  const check = () => {
    const manager = node.localManager()
    if (manager !== undefined) follow(manager)
    port.update(readSettings(node, hostname))
    schedule(checkEveryMs)
  }
  schedule(0)
  return () => {
    isStopped = true
    cancel?.()
    port.close()
  }
}

function readSettings(node: Node, hostname: string): UserPortSettings | undefined {
  const view = node.localManager()?.view
  const { spec, accessCa: ca } = (view && getCluster(view)) ?? {}
  const listen = readValidLabel(spec?.Labels, 'skep.access.listen')
  if (listen === undefined || ca === undefined) return undefined
  const { host: clusterHost = '0.0.0.0' } =
    parseHostPort(node.membership?.state.listenAddr ?? '', defaultClusterPort) ?? {}
  const host = listen.host || clusterHost
  const localNames = [node.status().nodeAddr, host, hostname.toLowerCase(), 'localhost', '127.0.0.1']
  const names = [...(readValidLabel(spec?.Labels, 'skep.access.names') ?? []), ...localNames]
  return {
    host,
    port: listen.port,
    ca,
    names: [...new Set(names)].filter((name) => !/^(0\.0\.0\.0|::|)$/.test(name)),
  }
}
