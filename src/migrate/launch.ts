import { existsSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { execute, isActive, systemctl } from '../systemd/systemd.js'
import type { MigrationSettings } from './protocol.js'

const unit = 'skep-migrate.service'
const program = fileURLToPath(new URL('./migration-main.js', import.meta.url))

/** Starts the service behind `skep migrate`. It gets its own systemd unit, because it has to stop and start skepd. */
export async function launchMigrationService(settings: MigrationSettings): Promise<void> {
  if (await isActive(unit)) {
    if (existsSync(settings.directory)) return
    // The migration service is running but has no migration in progress. Restart it, in case skepd was upgraded or
    // reconfigured.
    await systemctl(`stop ${unit}`)
  }
  const properties = ['Restart=on-failure', 'RestartSec=1', 'StartLimitIntervalSec=0']
  await execute('systemd-run', [
    '--quiet',
    '--collect',
    `--unit=${unit}`,
    "--description=Migration between Docker's swarm mode and Skep",
    ...properties.map((property) => `--property=${property}`),
    process.execPath,
    program,
    // The settings are base64-encoded, because systemd would expand `$` and `%` in plain JSON.
    Buffer.from(JSON.stringify(settings)).toString('base64url'),
  ])
}
