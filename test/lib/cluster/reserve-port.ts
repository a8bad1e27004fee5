import { randomInt } from 'node:crypto'
import { createSocket } from 'node:dgram'
import { once } from 'node:events'

/** Below the ephemeral range, so that no outgoing connection takes the port of a daemon that restarts. */
const firstPort = 10_000
const lastPort = 32_000

/**
 * Returns a TCP port that no other test has reserved. A UDP socket with the same number is the lock, which
 * the kernel releases when this process ends.
 */
export async function reservePort(): Promise<number> {
  for (;;) {
    // A random port is unlikely to be one that the daemons of an ended process are still closing.
    const port = randomInt(firstPort, lastPort)
    const lock = createSocket('udp4').unref()
    try {
      await once(lock.bind(port, '127.0.0.1'), 'listening')
      return port
    } catch (error) {
      lock.close()
      if ((error as NodeJS.ErrnoException).code !== 'EADDRINUSE') throw error
    }
  }
}
