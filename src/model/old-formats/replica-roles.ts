// Cluster version 3 stores a task's `replicaRole` as `databaseRole`, with the words of PostgreSQL.
import type { ReplicaRole } from '../objects.js'

export type DatabaseRole = 'primary' | 'standby' | 'deposed'

const newRoles = { primary: 'active', standby: 'in-sync', deposed: 'deposed' } as const
const oldRoles = { active: 'primary', 'in-sync': 'standby', deposed: 'deposed' } as const

export const upgradeDatabaseRole = (role: DatabaseRole): ReplicaRole => newRoles[role]

interface RolePatch {
  readonly replicaRole: ReplicaRole | undefined
}

export const hasReplicaRole = (patch: object): patch is RolePatch => 'replicaRole' in patch

/** Rewrites a patch of a task for managers that do not know `replicaRole`. They would take a primary out of DNS. */
export function downgradeTaskPatch({ replicaRole, ...others }: RolePatch): object {
  return { ...others, databaseRole: replicaRole && oldRoles[replicaRole] }
}
