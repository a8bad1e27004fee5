import { DaemonClient } from '../../client/daemon-client.js'
import { errorText } from '../../model/errors.js'
import type { BackupList } from '../../routes/schema/backups.js'
import type { VolumeMoveResponse } from '../../routes/schema/local-volumes.js'
import { statusLine, watchMove } from './move.js'
import { outcomeText } from './text.js'

const path = '/skep/v1/backups'

interface RestoreOptions {
  readonly host?: string
  readonly at: string
  readonly node: string
  readonly as: string
  readonly replica: string
  readonly format: 'text' | 'json'
}

/** Restores volumes of one replica. The leader does the work. @returns whether it has succeeded. */
export async function restore(
  names: readonly string[],
  { host, format, ...flags }: RestoreOptions,
): Promise<boolean> {
  const client = new DaemonClient(host)
  const started = (await client.json('POST', `${path}/restore-volumes`, {
    json: { names, ...flags },
  })) as VolumeMoveResponse
  if (format === 'text') console.log(outcomeText(started))
  const response = await watchMove(
    client,
    started.id,
    format === 'text' ? statusLine(process.stdout) : () => undefined,
  )
  if (format === 'json') console.log(JSON.stringify(response))
  else console[response.state === 'done' ? 'log' : 'error'](outcomeText(response))
  return response.state === 'done'
}

/** Restores all data that was lost with its node, replica by replica. @returns whether nothing stays lost. */
export async function restoreLost(options: RestoreOptions): Promise<boolean> {
  const tried = new Set<string>()
  for (;;) {
    // Replicas can share a volume, so each restore may shorten the list.
    const { backups } = (await new DaemonClient(options.host).json('GET', path)) as BackupList
    const lost = backups.filter((backup) => backup.lost.length > 0)
    const next = lost.find(({ name, lastSuccessAt }) => lastSuccessAt !== undefined && !tried.has(name))
    if (next === undefined) {
      for (const { name, lost: names } of lost)
        console.error(
          `! ${name} still lacks ${names.join(', ')}${tried.has(name) ? '' : ', which has no backup'}: see 'skep status'`,
        )
      if (lost.length + tried.size === 0) console.error('No data is lost.')
      return lost.length === 0
    }
    tried.add(next.name)
    await restore(next.lost, { ...options, replica: next.name }).catch((error: unknown) =>
      console.error(`${next.name}: ${errorText(error)}`),
    )
  }
}
