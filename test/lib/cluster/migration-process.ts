// Serves the two sockets of the migration service, without a host behind them: `node migration-process.js DIRECTORY`.
// Reads DIRECTORY/credentials.json, listens on DIRECTORY/migration.sock, and prints its TCP port.
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { parsePrivateKey } from '../../../src/ca/index.js'
import { serveControlSocket } from '../../../src/migrate/control-socket.js'
import { buildMigrationServer } from '../../../src/migrate/port.js'
import { realEnv } from './real-env.js'

const directory = process.argv[2] ?? ''
const texts = JSON.parse(readFileSync(join(directory, 'credentials.json'), 'utf8')) as Record<
  'key' | 'certificatePem' | 'rootPem',
  string
>
const refuse = () => Promise.reject(new Error('there is no host'))

await serveControlSocket(join(directory, 'migration.sock'), {
  status: () => Promise.resolve({ isLocked: false }),
  unlock: refuse,
  coordinator: { check: refuse, start: refuse },
})
const server = buildMigrationServer(realEnv, { ...texts, key: parsePrivateKey(texts.key) }, () => ({
  inventory: refuse,
  step: () => Promise.resolve([]),
}))
console.log(String((await server.listen({ host: '127.0.0.1', port: 0 })).port))
