import { createServer, type Server } from 'node:http'
import { limitRequests } from '../../../env/http-limits.js'
import { challengePath } from '../../../model/services/sites.js'

export const maxChallengeClients = 256
const timeoutMs = 5000

/**
 * Creates the server to which a proxy forwards ACME's challenges. The response is the token and the account's
 * thumbprint. So it needs no list of tokens, and helps no other account.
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
