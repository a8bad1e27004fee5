import { flag, int64, list, struct, text } from '../../model/spec/schema.js'
import { tarResponse } from './engine/operation.js'
import { nodeRef } from './objects.js'
import { responseStruct, oneOf, time, optional } from './response.js'
import { operation } from './operation.js'

const listenAddr = (otherwise: string) =>
  text(`Address and port where this node accepts connections of other nodes. If empty, ${otherwise}.`)
const advertiseAddr = (otherwise: string) =>
  text(`Address at which other nodes reach this one. If empty, ${otherwise}.`)

export const restoreAddresses = {
  listenAddr: listenAddr('the one in the backup'),
  advertiseAddr: advertiseAddr('the one in the backup, which this host must then have'),
}

const RecoverRequestSchema = struct(
  'RecoverRequest',
  {
    force: flag('Recovers the swarm even if it has a leader.'),
    listenAddr: listenAddr('the current one'),
    advertiseAddr: advertiseAddr('the current one'),
  },
  'How to recover a swarm.',
)

const BackupRequestSchema = struct(
  'BackupRequest',
  {
    unlockKey: text(
      'Key that encrypts the backup, in the form `SWMKEY-1-…`. Required without autolock; with autolock, the unlock key of the swarm applies.',
    ),
    stale: flag('Makes a backup even without a leader. It may lack the latest changes.'),
  },
  'How to make a backup.',
)

const FormerManagerSchema = responseStruct(
  'FormerManager',
  nodeRef,
  'A manager that is no longer part of the swarm’s Raft cluster. It joins again when it comes back.',
)

const RecoveredSchema = responseStruct(
  'Recovered',
  {
    nodeId: text('ID of this node.'),
    advertiseAddr: text('Address and port at which other nodes reach this one.'),
    formerManagers: list(FormerManagerSchema, 'The other managers before the recovery.'),
    nodes: int64('Number of nodes, including former managers.'),
    services: int64('Number of services.'),
    secrets: int64('Number of secrets.'),
    configs: int64('Number of configs.'),
    networks: int64('Number of networks.'),
  },
  'The recovered swarm, whose only manager is this node.',
)

export const BackupManifestSchema = responseStruct(
  'BackupManifest',
  {
    format: text('Always `skep-backup`.'),
    version: int64('Version of the format.'),
    clusterVersion: optional(int64('The cluster version that a skepd must support to restore it.')),
    createdAt: time('Time at which the backup was made.'),
    clusterId: text('ID of the swarm.'),
    nodeId: text('ID of the manager that made the backup. The restored node has it, too.'),
    hostname: text('Host name of this manager.'),
    lockedBy: oneOf(
      ['unlockKey', 'backupKey'],
      'Key that unlocks the restored manager: the unlock key that the swarm had, or the one from the backup request.',
    ),
  },
  'The restored backup.',
)

export const recoveryOperations = {
  recover: operation({
    route: 'POST /skep/v1/swarm/recover',
    role: 'admin',
    tag: 'Backup',
    id: 'SwarmRecover',
    stability: 'experimental',
    repeats: 'unchecked',
    summary: 'Recover a swarm that has lost its managers',
    description:
      'Makes this node the only manager, when at least half of the managers will never come back. All objects, certificates and join tokens remain. Refused while the swarm has a leader.',
    body: RecoverRequestSchema,
    responses: { 200: { description: 'The swarm has been recovered.', schema: RecoveredSchema } },
  }),
  backup: operation({
    route: 'POST /skep/v1/swarm/backup',
    role: 'admin',
    tag: 'Backup',
    id: 'SwarmBackup',
    stability: 'experimental',
    repeats: 'unchecked',
    summary: 'Back up a swarm',
    description:
      'Returns a tar archive with all objects of the swarm and the identity of this manager. Secrets and keys in it are encrypted.',
    body: BackupRequestSchema,
    responses: { 200: tarResponse('The backup.') },
  }),
  restore: operation({
    route: 'POST /skep/v1/swarm/restore',
    role: 'admin',
    takesArchive: true,
    tag: 'Backup',
    id: 'SwarmRestore',
    stability: 'experimental',
    repeats: 'unchecked',
    summary: 'Restore a swarm from a backup',
    description:
      'The body is the backup. This node becomes a locked manager, and the only one of the swarm: unlock it with the key of the backup. Refused if the node is in a swarm.',
    query: restoreAddresses,
    responses: { 200: { description: 'The backup has been restored.', schema: BackupManifestSchema } },
  }),
}
