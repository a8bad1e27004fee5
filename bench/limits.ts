import type { ChildProcess } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { availableParallelism, tmpdir } from 'node:os'
import { join } from 'node:path'
import { connect, createServer, type ConnectionOptions } from 'node:tls'
import { fileURLToPath } from 'node:url'
import { clientTlsOptions, joinTlsOptions, serverTlsOptions } from '../src/ca/index.js'
import { measures } from './api/measures.js'
import { killAll, startDaemon } from './lib/processes.js'
import type { Row } from './lib/table.js'
import { Target } from './lib/target.js'
import type { Env } from '../src/env/env.js'
import { newNode, newRoot } from '../test/unit/ca/helpers.js'

const bareServer = fileURLToPath(new URL('bare-server.js', import.meta.url))
const warmUpRounds = 2
const joinCount = 500
const joinsAtOnce = 16

/**
 * Measures what Node.js, Fastify, SQLite and OpenSSL can do on this machine without skepd's own work. skepd cannot be
 * faster, so these figures show which goals are possible here.
 */
export async function measureLimits(env: Env, onRow: (row: Row) => void): Promise<void> {
  await measureApi(env, onRow)
  onRow({ name: 'limit: nodes joining', unit: 'nodes/s', skepd: await joinsPerSecond(env) })
}

async function measureApi(env: Env, onRow: (row: Row) => void): Promise<void> {
  const directory = mkdtempSync(join(tmpdir(), 'skep-bench-'))
  const children: ChildProcess[] = []
  const host = `unix://${join(directory, 'bare.sock')}`
  const target = new Target('bare server', host)
  try {
    const command = [process.execPath, bareServer, '--host', host, '--data-root', join(directory, 'data')]
    await startDaemon(target, command, children)
    const calls = measures(() => env.monotonicMs()).filter(
      ({ name }) => name.startsWith('service create') || name.endsWith(' 10 services'),
    )
    for (const { name, unit, run } of calls) {
      for (let round = 0; round < warmUpRounds; round++) await run(target)
      onRow({ name: `limit: ${name}`, unit, skepd: await run(target) })
    }
  } finally {
    target.close()
    await killAll(children)
    rmSync(directory, { recursive: true, force: true })
  }
}

/** Estimates the highest possible rate of joins if all processors did only the two TLS handshakes of each join. */
export async function joinsPerSecond(env: Env): Promise<number> {
  const root = newRoot(env)
  const server = createServer(serverTlsOptions(newNode(env, root)), (socket) => {
    socket.pipe(socket)
    // Ignore the reset that follows when the client has read its response and disconnects.
    socket.on('error', () => undefined)
  })
  server.listen(0, '127.0.0.1')
  await once(server, 'listening')
  const address = server.address()
  const port = typeof address === 'object' ? address?.port : undefined
  const call = async (options: ConnectionOptions) => {
    const socket = connect({ ...options, host: '127.0.0.1', port })
    socket.write('hello')
    await once(socket, 'data')
    socket.destroy()
  }
  const joinAll = async (count: number) => {
    const nodes = Array.from({ length: count }, () => newNode(env, root, { role: 'worker' })).values()
    const startUs = processorUs()
    const joinNext = async () => {
      for (const node of nodes) {
        await call(joinTlsOptions(node.rootPem))
        await call(clientTlsOptions(node))
      }
    }
    await Promise.all(Array.from({ length: joinsAtOnce }, joinNext))
    return (count * 1e6 * availableParallelism()) / (processorUs() - startUs)
  }
  await joinAll(joinCount)
  const rate = await joinAll(joinCount)
  server.close()
  return rate
}

function processorUs(): number {
  const { user, system } = process.cpuUsage()
  return user + system
}
