import { createServer, type Server } from 'node:http'
import { limitRequests } from '../../../env/http-limits.js'
import { challengePath } from '../../../model/services/sites.js'

export const maxChallengeClients = 256
const timeoutMs = 5000

/**
 * Creates the HTTP server to which a proxy forwards ACME HTTP-01 challenges. The response to any token is that token
 * plus the thumbprint of the swarm's ACME account key. So the server needs no list of pending tokens, and its responses
 * are useless to any other account.
 */
export function challengeServer(thumbprint: () => string): Server {
  const server = createServer(({ method, url = '' }, response) => {
    const token = url.startsWith(challengePath) ? url.slice(challengePath.length) : ''
    const isChallenge = method === 'GET' && /^[\w-]{1,256}$/.test(token) && thumbprint() !== ''
    response.writeHead(isChallenge ? 200 : 404, { 'Content-Type': 'text/plain' })
    response.end(isChallenge ? `${token}.${thumbprint()}` : 'not found\n')
  })
  limitRequests(server)
  server.maxConnections = maxChallengeClients
  return server.on('connection', (socket) => socket.setTimeout(timeoutMs, () => socket.destroy()))
}
