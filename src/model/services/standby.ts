// A service with the label `skep.standby` runs a database in two replicas: a primary and its standby. These
// helpers are for features. The core asks `active-passive.ts` instead.
import type { PairSlot } from '../objects.js'
import type { ServiceSpec } from '../spec/index.js'

export const standbyLabel = 'skep.standby'

/** A directory in the database's own, with unfinished clones and earlier databases. Backups leave it out. */
export const standbyWorkDirectory = 'pgsql_tmp.skep'

export const hasStandby = (labels: ServiceSpec['Labels']): boolean => labels?.[standbyLabel] !== undefined

export const otherSlot = (slot: PairSlot): PairSlot => (slot === 1 ? 2 : 1)

/** A database with a standby, as the status shows it. `StandbyStateSchema` describes the fields. */
export interface StandbyStatus {
  readonly serviceName: string
  readonly generation: number
  readonly isProtected: boolean
  readonly reason?: string
  readonly primary: ReplicaPlace
  readonly standby: ReplicaPlace
}

interface ReplicaPlace {
  readonly replica: string
  readonly hostname?: string
  readonly taskId?: string
}
