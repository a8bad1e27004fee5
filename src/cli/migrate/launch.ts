import { existsSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { execute, isActive, systemctl } from '../socket/systemd.js'
import type { MigrationSettings } from './protocol.js'

const unit = 'skep-migrate.service'
const program = fileURLToPath(new URL('./migration-main.js', import.meta.url))

/** Starts the migration service in its own systemd unit, because that service must stop and start skepd. */
export async function launchMigrationService(settings: MigrationSettings): Promise<void> {
  if (await isActive(unit)) {
    if (existsSync(settings.folder)) return
    // No migration is in progress, so restart the service to pick up any new skepd settings or version.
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
