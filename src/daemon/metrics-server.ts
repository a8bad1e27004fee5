import { createServer, type ServerResponse } from 'node:http'
import type { Env } from '../env/env.js'
import { limitRequests } from '../env/http-limits.js'
import { errorText } from '../model/errors.js'
import { systemFiles } from '../env/system-files.js'
import { anonymousCounter } from '../node/cluster-port/connection-limits.js'
import type { BrowserPolicy } from '../routes/http/browsers.js'
import type { TcpAddress } from './config.js'
import { OptionError } from './options.js'

/** The response to a Prometheus scrape. */
interface Page {
  readonly contentType: string
  readonly text: () => Promise<string>
}

/**
 * Serves `GET /metrics` over plain HTTP, as dockerd does.
 * @param browserPolicy blocks requests from web pages, which could otherwise read service and node names from the
 * metrics.
 * @returns the bound port, and a function that closes the server.
 * @throws {OptionError} if the address cannot be bound.
 */
export async function serveMetrics(
  env: Env,
  { host, port }: TcpAddress,
  browserPolicy: BrowserPolicy,
  page: Page,
): Promise<{ readonly port: number; readonly close: () => void }> {
  // Concurrent scrapes share one result, so a flood of unauthenticated requests cannot multiply the work.
  let collecting: Promise<string> | undefined
  const text = () => {
    collecting ??= page.text().finally(() => (collecting = undefined))
    return collecting
  }
  const server = createServer((request, response) => {
    try {
      browserPolicy.check(request, false)
    } catch (error) {
      response.writeHead(403, { 'Content-Type': 'text/plain' }).end(`${errorText(error)}\n`)
      return
    }
    const { method = '', url = '' } = request
    const isPage = url.split('?')[0] === '/metrics' && ['GET', 'HEAD'].includes(method)
    if (isPage) void respond(env, { ...page, text }, response)
    else response.writeHead(404, { 'Content-Type': 'text/plain' }).end('see /metrics\n')
  })
  limitRequests(server)
  const anonymous = anonymousCounter(systemFiles)
  server.on('connection', (socket) => anonymous.arrived(socket))
  await new Promise<void>((resolve, reject) => {
    server.once('error', (error) =>
      reject(new OptionError(`cannot serve metrics on ${host}:${port}: ${error.message}`)),
    )
    server.listen({ host, port }, resolve)
  })
  const bound = server.address()
  return {
    port: typeof bound === 'object' && bound !== null ? bound.port : port,
    close: () => {
      server.close()
      server.closeAllConnections()
    },
  }
}

async function respond(env: Env, { contentType, text }: Page, response: ServerResponse): Promise<void> {
  try {
    const body = await text()
    response.writeHead(200, { 'Content-Type': contentType }).end(body)
  } catch (error) {
    env.log.error({ err: error }, 'cannot collect the metrics')
    response.writeHead(500, { 'Content-Type': 'text/plain' }).end(`${errorText(error)}\n`)
  }
}
