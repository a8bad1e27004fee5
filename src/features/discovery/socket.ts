import { once } from 'node:events'
import { chmod, rm } from 'node:fs/promises'
import { createServer, type Socket } from 'node:net'
import type { ServeTasks } from '../../daemon/feature.js'
import { memoize } from '../../env/memoize.js'
import { SwarmError } from '../../model/errors.js'
import type { ManagerClient } from '../../node/membership/manager-client.js'
import { DiscoveryCache } from './worker/cache.js'

/**
 * Listens on the Unix socket behind the discovery API, a read-only Docker API for tasks such as Traefik. A relay
 * forwards each task's connections here, and first sends the task's ID. `serve` handles the HTTP requests, with objects
 * from this node's cache.
 */
export const serveDiscovery: ServeTasks = async (env, node, path, serve) => {
  // Start a new cache each time the node joins a swarm, so that it never serves data from its previous swarm.
  const getCache = memoize((managers: ManagerClient) => new DiscoveryCache(env, managers))
  const read = () => {
    const managers = node.membership?.managers
    if (managers === undefined)
      throw new SwarmError(
        'Unavailable',
        `this node cannot ask a manager, because its state is ${node.status().state}`,
      )
    return getCache(managers).read()
  }
  const server = createServer({ allowHalfOpen: true }, (socket) => {
    socket.on('error', () => socket.destroy())
    readTaskId(socket, (taskId) => serve(socket, { taskId, read }))
  })
  await rm(path, { force: true })
  await once(server.listen(path), 'listening')
  await chmod(path, 0o600)
  return () => void server.close()
}

/** Reads the task ID: the first line of each connection, which the relay writes in one piece. */
function readTaskId(socket: Socket, onRead: (taskId: string) => void): void {
  socket.once('readable', () => {
    const start: unknown = socket.read()
    const end = start instanceof Buffer ? start.indexOf('\n') : -1
    if (start instanceof Buffer && end !== -1) {
      socket.unshift(start.subarray(end + 1))
      onRead(start.toString('latin1', 0, end))
    } else socket.destroy()
  })
}
