// The process of `withDownloadProxy`: an HTTP proxy for CONNECT, on a socket that its parent sends.
import { createServer } from 'node:http'
import { connect, type Server } from 'node:net'
import { pipeline } from 'node:stream'

/** The proxy that the machine itself must use, if any. */
const upstream = process.env['https_proxy'] ?? process.env['HTTPS_PROXY'] ?? ''

const proxy = createServer().on('connect', ({ url = '' }, client) => {
  const { hostname, port, username, password } = new URL(upstream === '' ? `http://${url}` : upstream)
  const server = connect(port === '' ? 80 : Number(port), hostname)
  if (upstream === '') {
    server.once('connect', () => client.write('HTTP/1.1 200 OK\r\n\r\n'))
  } else {
    const login = Buffer.from(decodeURIComponent(`${username}:${password}`)).toString('base64')
    const header = username === '' ? '' : `Proxy-Authorization: Basic ${login}\r\n`
    server.write(`CONNECT ${url} HTTP/1.1\r\nHost: ${url}\r\n${header}\r\n`)
  }
  // After an error, the client sees its connection close and reports that.
  pipeline(client, server, client, () => client.destroy())
})

process.once('message', (_message, socket) => proxy.listen(socket as Server, () => process.send?.('ready')))
process.once('disconnect', () => process.exit())
