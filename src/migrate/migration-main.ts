// The migration service: `node migration-main.js SETTINGS`. skepd starts it, see `launch.ts`.
import { rmSync } from 'node:fs'
import { pino } from 'pino'
import { sleep } from '../env/env.js'
import { logOptions } from '../env/log.js'
import { systemEnv } from '../env/system.js'
import { withSystemIo } from '../env/system-io.js'
import { errorText } from '../model/errors.js'
import { serveControlSocket } from './control-socket.js'
import { openHost } from './host/context.js'
import { migrationSocket, type MigrationSettings } from './protocol.js'
import { MigrationService } from './service.js'

const refreshMs = 5000
/**
 * How long the migration service stays up after its last step, so that the node coordinating the migration can still
 * fetch the result.
 */
const lingerMs = 60_000

const settings = JSON.parse(Buffer.from(process.argv[2] ?? '', 'base64url').toString()) as MigrationSettings
const env = withSystemIo(systemEnv(pino(logOptions, pino.destination({ dest: 2, sync: true }))))
const service = new MigrationService(await openHost(env, settings))
await service.start()
await serveControlSocket(migrationSocket, service)

let failure = ''
for (let neededAtMs = env.monotonicMs(); env.monotonicMs() - neededAtMs < lingerMs;) {
  await service.refresh().catch((error: unknown) => {
    if (errorText(error) !== failure) env.log.error({ err: error }, 'cannot take orders; retrying')
    failure = errorText(error)
  })
  await sleep(env, refreshMs)
  if (service.isNeeded) neededAtMs = env.monotonicMs()
}
rmSync(migrationSocket, { force: true })
process.exit(0)
