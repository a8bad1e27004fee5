import { DaemonClient } from '../../../client/daemon-client.js'
import { errorText } from '../../../model/errors.js'
import { call } from '../../../cli/api/call.js'
import { followMove } from '../../../cli/volume/move.js'

/** The list of backups does not know about deleted volumes, so this must not claim that no data is lost. */
const nothingRestored = `Nothing was restored, because no service has its data on a lost node.
'skep volume ls' also shows deleted volumes. To restore one, run 'skep volume restore NAME'.`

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
  const started = await call(client, 'POST /skep/v1/backups/restore-volumes', { json: { names, ...flags } })
  return followMove(client, started, format)
}

/** Restores all data that was lost with its node, replica by replica. @returns the exit code. */
export async function restoreLost(options: RestoreOptions): Promise<number> {
  const tried = new Set<string>()
  for (;;) {
    // Replicas can share a volume, so each restore may shorten the list.
    const { backups } = await call(new DaemonClient(options.host), 'GET /skep/v1/backups')
    const lost = backups.flatMap(({ name: replica, lost: names, saved }) =>
      names.map((name) => ({ replica, name, isSaved: saved.includes(name) })),
    )
    const next = lost.find(({ replica, isSaved }) => isSaved && !tried.has(replica))?.replica
    if (next === undefined) {
      for (const { replica, name, isSaved } of lost)
        console.error(
          `! ${replica} still lacks ${name}${isSaved ? '' : ', which has no backup'}: see 'skep status'`,
        )
      if (lost.length + tried.size === 0) console.error(nothingRestored)
      return lost.length === 0 ? 0 : 1
    }
    tried.add(next)
    const names = lost.flatMap(({ replica, name, isSaved }) => (replica === next && isSaved ? name : []))
    await restore(names, { ...options, replica: next }).catch((error: unknown) =>
      console.error(`${next}: ${errorText(error)}`),
    )
  }
}
