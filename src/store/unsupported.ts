import { latestClusterVersion } from '../model/cluster/cluster-version.js'
import { SwarmError } from '../model/errors.js'
import { tableNames } from '../model/objects.js'

/**
 * The log, a snapshot or the database holds something that only a newer skepd understands. Skipping it would make the
 * managers diverge, so the store rejects it before it changes anything.
 */
export class UnsupportedStateError extends SwarmError {
  /** @param what the unsupported item, such as `the table "quotas"`. */
  constructor(what: string) {
    super(
      'FailedPrecondition',
      `the swarm uses ${what}, which this skepd does not support. This manager has stopped, and its data is intact: upgrade its skepd`,
    )
  }
}

const knownTables: ReadonlySet<string> = new Set(tableNames)

/**
 * Rejects an unknown table or a newer cluster version. Unknown fields need no check, because the cluster version is
 * always raised before a new field takes effect.
 * @param fields the fields of an object in `table`, or of an update to one.
 * @throws {UnsupportedStateError}
 */
export function checkSupported(table: string, fields: object): void {
  if (!knownTables.has(table)) throw new UnsupportedStateError(`the table "${table}"`)
  const version = table === 'clusters' && 'clusterVersion' in fields ? Number(fields.clusterVersion) : 0
  if (version > latestClusterVersion) throw new UnsupportedStateError(`cluster version ${version}`)
}
