// The entry point of the database thread. `DatabaseThread` talks to it with the messages in `messages.ts`.
import { parentPort, workerData } from 'node:worker_threads'
import { releaseBallast, type BallastClaim } from '../ballast.js'
import { DatabaseConnection, toFailure } from './connection.js'
import type { DatabaseReply, DatabaseRequest } from './messages.js'

interface WorkerStart {
  readonly path: string
  readonly schema: readonly string[]
  readonly ballast: BallastClaim | undefined
}

if (parentPort === null) throw new Error('the database thread runs only as a worker')
const port = parentPort
const { path, schema, ballast } = workerData as WorkerStart

function reply(work: () => DatabaseReply): void {
  try {
    port.postMessage(work())
  } catch (error) {
    port.postMessage({ failure: toFailure(error) })
  }
}

function handle(connection: DatabaseConnection, request: DatabaseRequest): DatabaseReply {
  if (request.kind === 'write') return { failedWrites: connection.commit(request.writes) }
  if (request.kind === 'read') return { rows: connection.read(request.op) }
  // Nothing else keeps the thread alive, so it ends after this reply.
  port.unref()
  connection.close()
  return {}
}

reply(() => {
  const freeUpSpace = () => ballast !== undefined && releaseBallast(ballast)
  const connection = DatabaseConnection.open(path, schema, freeUpSpace)
  port.on('message', (request: DatabaseRequest) => reply(() => handle(connection, request)))
  return {}
})
