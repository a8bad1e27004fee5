import { DaemonClient } from '../../client/daemon-client.js'
import { errorText } from '../../model/errors.js'
import type { BackupList } from '../../routes/schema/backups.js'
import type { VolumeMoveResponse } from '../../routes/schema/local-volumes.js'
import { followMove } from './move.js'

const backupsPath = '/skep/v1/backups'

interface RestoreOptions {
  readonly host?: string
  readonly at: string
  readonly node: string
  readonly as: string
  readonly replica: string
  readonly format: 'text' | 'json'
}

/** Restores volumes of one replica. The leader does the work. @returns the exit code. */
export async function restore(
  names: readonly string[],
  { host, format, ...flags }: RestoreOptions,
): Promise<number> {
  const client = new DaemonClient(host)
  const started = await client.json('POST', `${backupsPath}/restore-volumes`, { json: { names, ...flags } })
  return followMove(client, started as VolumeMoveResponse, format)
}

/** Restores all data that was lost with its node, replica by replica. @returns the exit code. */
export async function restoreLost(options: RestoreOptions): Promise<number> {
  const tried = new Set<string>()
  for (;;) {
    // Replicas can share a volume, so each restore may shorten the list.
    const { backups } = (await new DaemonClient(options.host).json('GET', backupsPath)) as BackupList
    const lost = backups.filter((backup) => backup.lost.length > 0)
    const next = lost.find(({ name, lastSuccessAt }) => lastSuccessAt !== undefined && !tried.has(name))
    if (next === undefined) {
      for (const { name, lost: names } of lost)
        console.error(
          `! ${name} still lacks ${names.join(', ')}${tried.has(name) ? '' : ', which has no backup'}: see 'skep status'`,
        )
      if (lost.length + tried.size === 0) console.error('No data is lost.')
      return lost.length === 0 ? 0 : 1
    }
    tried.add(next.name)
    await restore(next.lost, { ...options, replica: next.name }).catch((error: unknown) =>
      console.error(`${next.name}: ${errorText(error)}`),
    )
  }
}
