import { fieldGroup } from '../field-group.js'
import type {
  AuditRecord,
  BackupJob,
  BackupTarget,
  Cluster,
  LocalImage,
  Node,
  StackAccess,
} from '../objects.js'
import { upgradeSwarmSpec } from './labels.js'

type FormerKey = NonNullable<BackupTarget['former']>[number]

function upgradeFormerKey({ folder, ...key }: FormerKey & { readonly folder?: string }): FormerKey {
  return { ...key, ...fieldGroup({ directory: folder }) }
}

export function upgradeCluster(cluster: Cluster): Cluster {
  const { spec, backupTarget: target, formerBackupTarget: formerTarget, notify, updatedAtMs } = cluster
  const upgradeProblem = (problem: { readonly topic: string; readonly text: string }) => ({
    atMs: updatedAtMs,
    ...problem,
  })
  return {
    ...cluster,
    spec: upgradeSwarmSpec(spec),
    ...fieldGroup({
      backupTarget: target?.former && { ...target, former: target.former.map(upgradeFormerKey) },
      formerBackupTarget: formerTarget && {
        ...formerTarget,
        former: formerTarget.former.map(upgradeFormerKey),
      },
      notify: notify && { ...notify, announced: notify.announced.map(upgradeProblem) },
    }),
  }
}

interface OldNode extends Node {
  readonly harms?: Node['conditions']
  readonly status: Node['status'] & {
    readonly isRestarting?: true
    readonly tasksHeldUntilMs?: number
    readonly tasksHeldUntilUnixMs?: number
  }
  readonly dataPath?: NonNullable<Node['dataPath']> & {
    readonly publicKeys?: readonly string[]
    readonly takenPorts?: readonly string[]
  }
}

export function upgradeNode({ harms, ...node }: OldNode): Node {
  const {
    isRestarting: _restarting,
    tasksHeldUntilMs: _ms,
    tasksHeldUntilUnixMs: _unixMs,
    ...status
  } = node.status
  const upgraded = { ...fieldGroup({ conditions: harms }), ...node, status }
  if (node.dataPath === undefined) return upgraded
  // The node reports its key when it opens its next session.
  const { publicKeys: _keys, takenPorts: _ports, ...dataPath } = node.dataPath
  return { ...upgraded, dataPath }
}

interface OldLocalImage
  extends Omit<LocalImage, 'storedOn' | 'transfers'>, Partial<Pick<LocalImage, 'storedOn' | 'transfers'>> {
  readonly holders?: LocalImage['storedOn']
  readonly copies?: LocalImage['transfers']
  readonly pins?: LocalImage['cacheKeys']
}

export function upgradeLocalImage({ holders = [], copies = {}, pins, ...image }: OldLocalImage): LocalImage {
  return { storedOn: holders, transfers: copies, ...fieldGroup({ cacheKeys: pins }), ...image }
}

export function upgradeBackupJob(job: BackupJob): BackupJob {
  if (job.run === undefined) return job
  const { step, doneBytes, totalBytes } = job.run
  return { ...job, run: { step, doneBytes, totalBytes } }
}

interface OldStackAccess extends StackAccess {
  readonly hadDeployer?: true
  readonly revoked?: readonly string[]
}

export function upgradeStackAccess({
  hadDeployer: _had,
  revoked: _revoked,
  ...access
}: OldStackAccess): StackAccess {
  // A grant can no longer allow writes to a host path, but it still allows reads.
  const toReadOnly = (grant: string) =>
    grant.startsWith('mount=') && !grant.endsWith(':ro') ? `${grant}:ro` : grant
  return { ...access, grants: [...new Set(access.grants.map(toReadOnly))] }
}

/** `result` used to end with the reason, as in `refused: REASON`. */
export function upgradeAuditRecord(
  record: Omit<AuditRecord, 'result'> & { readonly result: string },
): AuditRecord {
  const [word, ...reason] = record.result.split(': ')
  const result = word === 'ok' || word === 'refused' ? word : 'failed'
  return { ...record, result, ...(reason.length > 0 && { reason: reason.join(': ') }) }
}
