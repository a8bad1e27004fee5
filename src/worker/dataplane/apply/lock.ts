import { createServer, type Server } from 'node:net'

/** The lock is an abstract socket: its name is scoped to the network namespace and is freed when the process exits. */
const name = '\0skep-dataplane'

/**
 * Takes the lock that lets only one process change the host's network.
 * @returns a function that releases the lock, or undefined if another process holds it.
 */
export function lockHostNetwork(): Promise<(() => Promise<void>) | undefined> {
  return new Promise((resolve, reject) => {
    const server = createServer((socket) => socket.destroy())
    server.once('error', (error: NodeJS.ErrnoException) => {
      if (error.code === 'EADDRINUSE') resolve(undefined)
      else reject(error)
    })
    server.listen(name, () => {
      server.unref()
      resolve(() => close(server))
    })
  })
}

function close(server: Server): Promise<void> {
  return new Promise((resolve, reject) => {
    server.close((error) => (error === undefined ? resolve() : reject(error)))
  })
}
