import type { DaemonClient } from '../../../client/daemon-client.js'
import { call } from '../../../routes/call.js'
import { setOutcome } from '../../../cli/outcome.js'
import { followMoves, hasFailed } from '../../../cli/volume/move.js'

/** The data of one replica. */
export interface RestorePart {
  readonly volumes: readonly string[]
  readonly replica: string
}

export interface RestoreSettings {
  readonly at?: string
  readonly node?: string
  readonly as?: string | undefined
  readonly replace?: boolean | undefined
  readonly rerunsJobs?: boolean
}

/**
 * Asks the leader to restore all parts or none, and shows the progress.
 * @returns the IDs of the restores, or undefined if one has failed.
 */
export async function restoreParts(
  api: DaemonClient,
  parts: readonly RestorePart[],
  { as, ...settings }: RestoreSettings,
): Promise<readonly string[] | undefined> {
  const [only] = parts.length === 1 ? parts : []
  const restores = only
    ? await restoreOne(api, { ...settings, ...only, as })
    : await restoreSet(api, parts, settings)
  return restores.some(hasFailed) ? undefined : restores.map(({ id }) => id)
}

async function restoreOne(api: DaemonClient, json: RestorePart & RestoreSettings) {
  const started = await call(api, 'POST /skep/v1/backups/restore-volumes', { json })
  setOutcome(started)
  const restores = await followMoves(api, [started])
  setOutcome(restores[0])
  return restores
}

async function restoreSet(
  api: DaemonClient,
  parts: readonly RestorePart[],
  settings: Omit<RestoreSettings, 'as'>,
) {
  const started = await call(api, 'POST /skep/v1/backups/restore-set', { json: { ...settings, parts } })
  setOutcome(started)
  for (const warning of started.warnings) console.error(`! ${warning}`)
  const restores = await followMoves(api, started.restores)
  setOutcome({ ...started, restores })
  return restores
}
