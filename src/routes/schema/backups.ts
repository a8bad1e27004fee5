import { Type } from 'typebox'
import { backupSteps } from '../../model/objects.js'
import { example, flag, int64, list, text, texts, type Spec } from '../../model/spec/schema.js'
import { VolumeMoveSchema } from './local-volumes.js'
import { StartedOperationSchema } from './long-operations.js'
import { operation } from './operation.js'
import { BackupManifestSchema, restoreAddresses } from './recovery.js'
import { objectResponse, oneOf, optional, requestStruct, responseStruct, time } from './response.js'
import { RunSchema } from './runs.js'

const image = text('An image with restic 0.18 or newer and a shell. If empty, restic’s own.')
const target = {
  url: text(
    '`s3:https://HOST/BUCKET`, `rest:https://HOST`, `sftp:USER@HOST:/DIRECTORY`, or a directory that all nodes share.',
  ),
  credentials: optional(
    text(
      'For S3, lines such as `AWS_ACCESS_KEY_ID=…`. For a REST server, `RESTIC_REST_USERNAME=…` and `RESTIC_REST_PASSWORD=…`. For SFTP, a private key and the host’s keys.',
    ),
  ),
  backupKey: text('The main key, in the form `SWMKEY-1-…`.'),
  image: optional(image),
}
const at = text('Chooses the newest backup until this time (RFC 3339), or until the end of this day in UTC.')
const replica = text('The replica, such as `db.2`. Needed if several have their own copy.')

export const BackupTargetSchema = requestStruct('BackupTarget', target, 'The place for backups.')

const BackupImageSchema = requestStruct('BackupImage', { image }, 'The image that makes backups.')

const SwarmRestoreRequestSchema = requestStruct(
  'SwarmRestoreRequest',
  { ...target, at: optional(at), ...Type.Partial(Type.Object(restoreAddresses)).properties },
  'Where the backup of a swarm is, and how its manager is reached from now on.',
)

const VolumeRestoreRequestSchema = requestStruct(
  'VolumeRestoreRequest',
  {
    volumes: texts('Volumes and host paths of one replica.'),
    at: optional(at),
    node: optional(
      text(
        'ID or name of the node that gets the files. If empty, the node that had them, or another if it is gone.',
      ),
    ),
    as: optional(text('Restores the only volume into this new volume or path, and stops no task.')),
    replica: optional(replica),
    replace: optional(flag('Restores lost data even if a node still has files of it.')),
    rerunsJobs: optional(
      flag('Runs the `jobs` of the plan again afterwards. A rebuilt swarm always does for lost data.'),
    ),
  },
  'What to restore, and where.',
)

const BackupSetRequestSchema = requestStruct(
  'BackupSetRequest',
  {
    parts: list(
      requestStruct(
        'BackupSetRequestPart',
        { volumes: texts('Volumes and host paths of one replica.'), replica: optional(replica) },
        'The data of one replica.',
      ),
      'The data to restore.',
    ),
    at: optional(at),
  },
  'Data that is restored together.',
)

const SetRestoreRequestSchema = requestStruct(
  'SetRestoreRequest',
  {
    stackName: optional(
      text('Restores all data of this stack that has a backup. Give either this or `parts`.'),
    ),
    parts: optional(BackupSetRequestSchema.properties.parts),
    ...Type.Pick(VolumeRestoreRequestSchema, ['at', 'node', 'replace', 'rerunsJobs']).properties,
  },
  'What to restore together, and where.',
)

const SetRestoreSchema = responseStruct(
  'SetRestore',
  {
    operationId: optional(
      text('The operation to wait for. Absent before cluster version 4, where each part ends by itself.'),
    ),
    restores: list(VolumeMoveSchema, 'The restore of each part.'),
    warnings: texts('Newer backups that belong to no set, and files that are older than their database.'),
  },
  'The restore of a set, which has begun.',
)

const BackupSetSchema = responseStruct(
  'BackupSet',
  {
    parts: list(
      responseStruct(
        'BackupSetPart',
        {
          volumes: texts('As in the request.'),
          replica: text('The replica that has saved them.'),
          at: time('The time of the chosen backup.'),
        },
        'The body of one `BackupRestoreVolumes`.',
      ),
      'In the order of their restore. Data without a backup is left out.',
    ),
    warnings: texts('Newer backups that belong to no set, and files that are older than their database.'),
  },
  'Backups that belong together.',
)

const BackupStateSchema = responseStruct(
  'BackupState',
  {
    name: example(
      'db.1',
      text(
        'A replica, `(swarm)`, or `(check of REPOSITORY)`. A database with a standby has only its present primary.',
      ),
    ),
    stackName: optional(text('The stack of the replica’s service.')),
    volumes: texts('The replica’s volumes and host paths.'),
    lost: texts('Those of `volumes` whose node is gone, or lacks them after a restore of the swarm.'),
    saved: texts('Those of `volumes` that have a backup on which the replica may start.'),
    leftOut: optional(
      texts(
        'Those of `volumes` that `skep.backup.paths` leaves out, and the container paths of anonymous volumes.',
      ),
    ),
    unsaved: optional(
      texts('Those of `volumes` that are new since the last success, and wait for the next.'),
    ),
    hostname: text('The node with the replica’s data. Otherwise empty.'),
    schedule: text('A cron schedule in UTC. Empty if this data has no backup.'),
    nextRunAt: optional(time('The next time of the schedule. Absent while the swarm only reads its target.')),
    mode: optional(oneOf(['live', 'pause', 'stop'], 'What a backup does to the replica.')),
    activity: oneOf(['idle', 'waiting', ...backupSteps], 'The current step.'),
    doneBytes: int64('Progress of a step that copies.'),
    totalBytes: int64('The goal of `doneBytes`, or 0.'),
    problem: text('Why the backup has failed or is overdue. Otherwise empty.'),
    hasFailed: optional(flag('Present from a failure until the next success.')),
    lastSuccessAt: optional(time('End of the last success.')),
    sizeBytes: optional(int64('Size of the files at the last success.')),
    stoppedMs: optional(int64('How long the last success kept the replica down.')),
    lastRestore: optional(VolumeMoveSchema),
    runs: optional(list(RunSchema, 'The last ten runs that have ended, the newest first.')),
  },
  'The state of one backup, or data without one.',
)
export type BackupState = Spec<typeof BackupStateSchema>

const BackupListSchema = responseStruct(
  'Backups',
  {
    target: text('URL of the target. Empty if there is none. Only administrators see it.'),
    image: text('The image with restic. Empty if there is no target. Only administrators see it.'),
    isReadOnly: optional(flag('Present from a restore of the swarm until `BackupTakeOver`.')),
    backups: list(BackupStateSchema, 'The replicas by name, then the swarm and the checks.'),
    savedNames: texts('All volumes and paths that have had a backup, also those that no replica has now.'),
  },
  'All local data, and the state of its backups.',
)
export type BackupList = Spec<typeof BackupListSchema>

const BackupSnapshotSchema = responseStruct(
  'BackupSnapshot',
  {
    id: text('ID of the snapshot in restic.'),
    repository: example('stacks/shop', text('Path of its repository below the target.')),
    time: time('When the copy began.'),
    sizeBytes: int64('Size of all files of the replica.'),
  },
  'One complete copy.',
)
export type BackupSnapshot = Spec<typeof BackupSnapshotSchema>

const RestorePlanSchema = responseStruct(
  'RestorePlan',
  {
    volumes: texts('The volumes and host paths that get the files of the backup.'),
    hostname: text('The node that gets them.'),
    restoredFrom: time('The time of the backup.'),
    stops: texts('The replicas that use these volumes now.'),
    jobs: texts(
      'The jobs that the stack waits for, whose work the backup lacks, and that would not run again.',
    ),
    warnings: texts('The lost writes and jobs, and an old task that may still write.'),
  },
  'What a restore would do.',
)
export type RestorePlan = Spec<typeof RestorePlanSchema>

const LostRestoreRequestSchema = requestStruct(
  'LostRestoreRequest',
  {
    ...Type.Pick(VolumeRestoreRequestSchema, ['at', 'node', 'replace', 'rerunsJobs']).properties,
    removeNode: optional(
      text(
        'ID or name of a worker that is down. Restores only its data, and then removes it from the swarm.',
      ),
    ),
  },
  'How to restore the data of lost nodes.',
)
export type LostRestoreRequest = Spec<typeof LostRestoreRequestSchema>

const LostRestorePlanSchema = responseStruct(
  'LostRestorePlan',
  {
    restores: list(
      responseStruct(
        'LostRestorePart',
        { replica: text('The replica that gets the files.'), ...RestorePlanSchema.properties },
        'The restore of one replica. Earlier sets can change the choice of its node.',
      ),
      'In the order of their restore.',
    ),
    unsaved: list(
      responseStruct(
        'UnsavedVolume',
        { replica: text('The replica that waits for it.'), volume: text('A volume or host path.') },
        'Lost data without a backup.',
      ),
      'The data that stays lost.',
    ),
    warnings: texts('Data that does not fit together, and old copies of data without a backup.'),
    refusals: texts('Why the set of a stack cannot be restored. The other stacks go on.'),
  },
  'What the restore of lost data would do.',
)
export type LostRestorePlan = Spec<typeof LostRestorePlanSchema>

const StartedBackupsSchema = responseStruct(
  'StartedBackups',
  { names: texts('Their names in the list of backups. They have ended when all are `idle`.') },
  'The backups that will run.',
)

export const backupOperations = {
  list: operation({
    route: 'GET /skep/v1/backups',
    role: 'view',
    id: 'BackupList',
    stability: 'experimental',
    summary: 'List the local data and its backups',
    description:
      'Has an entry for each replica with local data, even without a backup, and for the jobs of the swarm itself.',
    responses: { 200: { description: 'The backups.', schema: BackupListSchema } },
  }),
  setTarget: operation({
    route: 'POST /skep/v1/backups/target',
    role: 'admin',
    id: 'BackupTargetSet',
    stability: 'experimental',
    summary: 'Set the target of backups',
    description: 'This manager first writes to the target, and reads it. If that fails, nothing changes.',
    body: BackupTargetSchema,
    responses: { 204: 'The target is set, and a backup of the swarm will start.' },
  }),
  setImage: operation({
    route: 'POST /skep/v1/backups/image',
    role: 'admin',
    id: 'BackupImageSet',
    stability: 'internal',
    summary: 'Change the image that makes backups',
    description: 'This manager first tries the target with the image. If that fails, nothing changes.',
    body: BackupImageSchema,
    responses: { 204: 'The image is set, and a backup of the swarm will start.' },
  }),
  takeOver: operation({
    route: 'POST /skep/v1/backups/take-over',
    role: 'admin',
    id: 'BackupTakeOver',
    stability: 'experimental',
    summary: 'Let a restored swarm make backups',
    description:
      'The original swarm must be gone. Refused while data is missing that has a backup, and if this manager cannot write to the target.',
    responses: { 204: 'The swarm writes to its target, and a backup of the swarm will start.' },
  }),
  removeTarget: operation({
    route: 'DELETE /skep/v1/backups/target',
    role: 'admin',
    id: 'BackupTargetDelete',
    stability: 'experimental',
    summary: 'End all backups',
    description: 'A running backup ends too, and the tasks that it has stopped start again.',
    responses: { 204: 'The swarm has forgotten the target and its key. The backups there stay.' },
  }),
  run: operation({
    route: 'POST /skep/v1/backups/run',
    role: 'admin',
    id: 'BackupRun',
    stability: 'experimental',
    summary: 'Start backups now',
    description: 'Does not wait for them. `BackupList` shows their progress and results.',
    query: {
      name: text('Name of a service or stack. If absent, all backups start.'),
      check: flag('Checks the repositories and deletes old backups instead.'),
    },
    responses: { 202: { description: 'The backups are requested.', schema: StartedBackupsSchema } },
    errors: [404],
  }),
  planRun: operation({
    route: 'POST /skep/v1/backups/run/plan',
    role: 'admin',
    id: 'BackupRunPlan',
    stability: 'experimental',
    summary: 'Preview which backups would start',
    description: 'Makes all checks of `BackupRun`, and changes nothing.',
    isReadOnly: true,
    query: { name: text('Name of a service or stack. If absent, all backups count.') },
    responses: { 200: { description: 'The backups that would start.', schema: StartedBackupsSchema } },
    errors: [404],
  }),
  snapshots: operation({
    route: 'GET /skep/v1/backups/snapshots',
    role: 'admin',
    id: 'BackupSnapshotList',
    stability: 'experimental',
    summary: 'List the backups of a volume',
    description: 'This manager reads the list from the target. Unfinished copies are left out.',
    query: { volume: text('Name of a volume, a host path, or `(swarm)`.'), replica },
    required: ['volume'],
    responses: objectResponse(
      'BackupSnapshotList',
      { snapshots: list(BackupSnapshotSchema, 'Oldest first.') },
      'The copies in the target.',
    ),
    errors: [404],
  }),
  chooseSet: operation({
    route: 'POST /skep/v1/backups/set/plan',
    role: 'admin',
    isReadOnly: true,
    id: 'BackupSetPlan',
    stability: 'experimental',
    summary: 'Choose backups that belong together',
    description: 'Finds the newest backup of each database that a backup of its stack’s files has followed.',
    body: BackupSetRequestSchema,
    responses: { 200: { description: 'The set.', schema: BackupSetSchema } },
    errors: [404, 409],
  }),
  planRestore: operation({
    route: 'POST /skep/v1/backups/restore-volumes/plan',
    role: 'admin',
    isReadOnly: true,
    id: 'BackupRestorePlan',
    stability: 'experimental',
    summary: 'Preview the restore of volumes',
    description: 'Makes the checks of `BackupRestoreVolumes`, and changes nothing.',
    body: VolumeRestoreRequestSchema,
    responses: { 200: { description: 'The plan.', schema: RestorePlanSchema } },
    errors: [404, 409],
  }),
  restoreVolumes: operation({
    route: 'POST /skep/v1/backups/restore-volumes',
    role: 'admin',
    id: 'BackupRestoreVolumes',
    stability: 'experimental',
    summary: 'Restore volumes from a backup',
    description:
      'Starts a move whose files come from the target. The tasks stop only after the files are verified. Replaced files stay under another name.',
    body: VolumeRestoreRequestSchema,
    responses: { 202: { description: 'The move.', schema: VolumeMoveSchema } },
    errors: [404, 409],
  }),
  restoreSet: operation({
    route: 'POST /skep/v1/backups/restore-set',
    role: 'admin',
    id: 'BackupRestoreSet',
    stability: 'experimental',
    summary: 'Restore backups that belong together',
    description:
      'Chooses a set as `BackupSetPlan` does, and restores all its parts or none. The tasks stop only after all files are verified. Wait with `OperationInspect`.',
    body: SetRestoreRequestSchema,
    repeats: 'unchecked',
    responses: { 202: { description: 'The restores.', schema: SetRestoreSchema } },
    errors: [404, 409],
  }),
  planLost: operation({
    route: 'POST /skep/v1/backups/restore-lost/plan',
    role: 'admin',
    isReadOnly: true,
    id: 'BackupRestoreLostPlan',
    stability: 'experimental',
    summary: 'Preview the restore of lost data',
    description: 'Says what `BackupRestoreLost` would restore, and changes nothing.',
    body: LostRestoreRequestSchema,
    responses: { 200: { description: 'The plan.', schema: LostRestorePlanSchema } },
    errors: [404],
  }),
  restoreLost: operation({
    route: 'POST /skep/v1/backups/restore-lost',
    role: 'admin',
    id: 'BackupRestoreLost',
    stability: 'experimental',
    summary: 'Restore the data of lost nodes',
    description:
      'Starts an operation that restores one set for each stack. If a set fails, the others go on, and `removeNode` stays in the swarm.',
    body: LostRestoreRequestSchema,
    repeats: 'unchecked',
    responses: { 202: { description: 'The operation.', schema: StartedOperationSchema } },
    errors: [404],
  }),
  restoreSwarm: operation({
    route: 'POST /skep/v1/backups/restore-swarm',
    role: 'admin',
    id: 'BackupRestoreSwarm',
    stability: 'experimental',
    repeats: 'unchecked',
    summary: 'Restore a swarm from its target',
    description:
      'This node becomes the only manager of the swarm, with its built images. Tasks wait for their data. The swarm only reads the target until `BackupTakeOver`. Refused if the node is in a swarm.',
    body: SwarmRestoreRequestSchema,
    responses: { 200: { description: 'The swarm has been restored.', schema: BackupManifestSchema } },
  }),
}
