// The Unix socket through which the `skep migrate` command reaches this host's migration service, a separate process
// that carries out the migration from Docker's swarm mode to Skep. Only root can use the socket.
import { once } from 'node:events'
import { rmSync } from 'node:fs'
import { createServer, type IncomingMessage, type Server } from 'node:http'
import Type, { type Static, type TSchema } from 'typebox'
import { limitRequests } from '../env/http-limits.js'
import { readAtMost } from '../env/read-at-most.js'
import { badRequest, errorText, SwarmError } from '../model/errors.js'
import { Shape } from '../model/validation/shape.js'
import type { Coordinator } from './coordinator.js'
import { GoalSchema } from './protocol.js'
import type { MigrationService } from './service.js'

type Served = Pick<MigrationService, 'status' | 'unlock'> & {
  readonly coordinator: Pick<Coordinator, 'check' | 'start'>
}

const requestShape = new Shape(Type.Object({ goal: GoalSchema, skip: Type.Array(Type.String()) }))
const unlockShape = new Shape(Type.Object({ key: Type.String() }))
const maxBodyBytes = 64 * 1024

export async function serveControlSocket(path: string, service: Served): Promise<Server> {
  const routes = new Map<string, (body: unknown) => Promise<unknown>>([
    ['/status', () => service.status()],
    ['/unlock', (body) => service.unlock(checkShape(unlockShape, body).key)],
    ['/check', (body) => service.coordinator.check(checkShape(requestShape, body))],
    ['/start', (body) => service.coordinator.start(checkShape(requestShape, body))],
  ])
  const handle = async (request: IncomingMessage) => {
    const route = routes.get(request.url ?? '')
    if (route === undefined) throw new SwarmError('NotFound', 'the migration service has no such call')
    return JSON.stringify((await route(await readBody(request))) ?? null)
  }
  const server = createServer((request, response) => {
    handle(request).then(
      (json) => response.end(json),
      (error: unknown) =>
        response.writeHead(400, { Connection: 'close' }).end(JSON.stringify({ message: errorText(error) })),
    )
  })
  limitRequests(server)
  rmSync(path, { force: true })
  // Create the socket with mode 0600, so that other users can never connect, not even briefly.
  const umask = process.umask(0o177)
  server.listen(path)
  process.umask(umask)
  await once(server, 'listening')
  return server
}

async function readBody(request: IncomingMessage): Promise<unknown> {
  const body = await readAtMost(request, maxBodyBytes)
  if (body === undefined) throw badRequest('the request body is too long')
  return body.length === 0 ? undefined : JSON.parse(body.toString())
}

/** @throws {SwarmError} InvalidArgument if the message does not match `shape`. */
function checkShape<S extends TSchema>(shape: Shape<S>, value: unknown): Static<S> {
  if (shape.validate(value)) return value
  throw badRequest(`a message has an unknown format${shape.errors(value)}`)
}
