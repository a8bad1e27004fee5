import type { Feature } from '../feature.js'

/** Gives tasks such as Traefik a read-only Docker API socket that only lists services, tasks, networks and nodes. */
export const discovery: Feature = {
  manager: async () => (await import('./manager/index.js')).discoveryOnManager,
  taskSocket: async () => (await import('./socket.js')).serveDiscovery,
}
