import type { Server } from 'node:net'
import type { TlsNetwork } from '../../env/io.js'
import { SwarmError } from '../../model/errors.js'
import { formatHostPort, type HostPort } from './addresses.js'

/**
 * Starts listening, and returns the address with the assigned port.
 * @throws {SwarmError} Unknown if the address is in use or does not belong to this machine.
 */
export function listen(server: Server, address: HostPort): Promise<HostPort> {
  return new Promise((resolve, reject) => {
    const onError = (error: Error) => {
      const text = `could not listen on ${formatHostPort(address)} for cluster traffic: ${error.message}`
      reject(new SwarmError('Unknown', text, { cause: error }))
    }
    server.once('error', onError)
    server.listen(address.port, address.host, () => {
      server.off('error', onError)
      const bound = server.address()
      resolve(typeof bound === 'object' && bound !== null ? { ...address, port: bound.port } : address)
    })
  })
}

/** Checks that the address is available by briefly listening on it. Throws the same errors as `listen`. */
export async function tryToListen(network: TlsNetwork, address: HostPort): Promise<void> {
  const server = network.createServer({})
  await listen(server, address)
  await new Promise((resolve) => server.close(resolve))
}
