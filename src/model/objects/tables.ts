import type { BackupJob } from './backup.js'
import type { HostCertificate } from './certificate.js'
import type { Volume } from './cluster-volume.js'
import type { Cluster } from './cluster.js'
import type { Crash } from './crash.js'
import type { Drill } from './drill.js'
import type { LocalImage } from './local-image.js'
import type { LocalVolume } from './local-volume.js'
import type { Network } from './network.js'
import type { Node } from './node.js'
import type { Config, Secret } from './secret.js'
import type { Revision, Service } from './service.js'
import type { Deployment, RemovedService, RemovedStack, StackVariable } from './stack.js'
import type { StackCopy } from './stack-copy.js'
import type { Task } from './task.js'
import type { AuditRecord, Login, StackAccess, User } from './user.js'
import type { VolumeMove } from './volume-move.js'
import type { StandbyPair } from './standby.js'
import type { WritePart } from './write-part.js'
import type { StoredOperation } from './operation.js'

/** Maps each table of the store to the type of its objects. */
export interface Tables {
  readonly services: Service
  readonly revisions: Revision
  readonly deployments: Deployment
  readonly removedServices: RemovedService
  readonly removedStacks: RemovedStack
  readonly variables: StackVariable
  readonly stackCopies: StackCopy
  readonly tasks: Task
  readonly crashes: Crash
  readonly nodes: Node
  readonly networks: Network
  readonly secrets: Secret
  readonly configs: Config
  readonly volumes: Volume
  readonly localVolumes: LocalVolume
  readonly volumeMoves: VolumeMove
  readonly operations: StoredOperation
  readonly backups: BackupJob
  readonly drills: Drill
  readonly standbyPairs: StandbyPair
  readonly localImages: LocalImage
  readonly certificates: HostCertificate
  readonly clusters: Cluster
  readonly users: User
  readonly logins: Login
  readonly stacks: StackAccess
  readonly audit: AuditRecord
  readonly writeParts: WritePart
}

export type TableName = keyof Tables

export const tableNames = [
  'clusters',
  'nodes',
  'networks',
  'secrets',
  'configs',
  'volumes',
  'localVolumes',
  'volumeMoves',
  'operations',
  'backups',
  'drills',
  'standbyPairs',
  'localImages',
  'certificates',
  'services',
  'revisions',
  'deployments',
  'removedServices',
  'removedStacks',
  'variables',
  'stackCopies',
  'tasks',
  'crashes',
  'users',
  'logins',
  'stacks',
  'audit',
  'writeParts',
] as const satisfies readonly TableName[]
