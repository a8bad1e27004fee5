import { createServer } from 'node:net'
import { createInterface } from 'node:readline'
import { closeSocket } from '../../../src/worker/dataplane/dns/channel.js'

/**
 * Takes the place of a DNS server that an attacker controls. It sends the monitor each line of JSON that arrives on the
 * unix socket in its argument, and confirms the monitor's requests.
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
    // Node.js ends a process that reads anything else from its channel. So does the end of this process.
    if (!(error instanceof SyntaxError)) throw error
  }
}

createServer((client) => {
  createInterface(client)
    .on('line', pass)
    .on('error', () => client.destroy())
}).listen(process.argv[2])
