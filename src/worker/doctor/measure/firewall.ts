import { formatPort } from '../../../model/networks/host-ports.js'
import type { MappedPort } from '../../dataplane/interface.js'
import { isOnLoopback } from '../../dataplane/ports/listening-sockets.js'

/**
 * Finds the firewall rules that name a container's port and have no effect on its published port, for `skep doctor`. A
 * rule whose number is also a published port does not count, because it is probably meant for that one.
 */
export function findMissedRules(ports: readonly MappedPort[]) {
  const published = new Set(ports.map(formatPort))
  return ports.flatMap(({ protocol, port, targetPort, at, firewall }) => {
    const isLocal = at.length > 0 && at.every((address) => isOnLoopback({ address }))
    if (isLocal || published.has(formatPort({ protocol, port: targetPort }))) return []
    return firewall?.missedRule ? { ...firewall.missedRule, port: formatPort({ protocol, port }) } : []
  })
}
