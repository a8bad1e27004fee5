import { createServer } from 'node:net'
import { createInterface } from 'node:readline'
import { closeSocket } from '../../../src/worker/dataplane/dns/channel.js'

/**
 * Simulates a DNS server process that an attacker controls. It sends the monitor each JSON line that arrives on the
 * Unix socket named in its argument, and acknowledges the monitor's requests.
 */

process.on('message', (message: object, socket) => {
  closeSocket(socket)
  if ('request' in message && 'id' in message) process.send?.({ id: message.id })
})
process.on('disconnect', () => process.exit())

function pass(line: string): void {
  try {
    process.send?.(JSON.parse(line))
  } catch (error) {
    // Drop lines that are not JSON, because Node.js would end the process that reads them from its IPC channel.
    if (!(error instanceof SyntaxError)) throw error
  }
}

createServer((client) => {
  createInterface(client)
    .on('line', pass)
    .on('error', () => client.destroy())
}).listen(process.argv[2])
