import { createServer, type Server } from 'node:net'

/** An abstract socket: each network namespace has its own names, and the name ends with the process. */
const name = '\0skep-dataplane'

/**
 * Makes this the only process that changes the network of its host.
 * @returns what releases it; undefined when another process has it.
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
