import { fieldGroup } from '../field-group.js'
import type {
  DataFault,
  DataReport,
  DataWait,
  ExpectedData,
  LockedVolume,
  MountMarker,
  PortFault,
  PortWait,
  Predecessor,
  RequestedActions,
  Task,
  TaskAssignment,
  TaskData,
  TaskRollout,
  TaskStatus,
} from '../objects.js'
import { TaskState } from '../tasks/task-state.js'
import { hasOldLabels, upgradeServiceLabels } from './labels.js'
import { upgradeDatabaseRole, type DatabaseRole } from './replica-roles.js'
import { upgradeMarker, type OldMarker } from './volumes.js'

type OldExpectedData = ExpectedData & {
  readonly index: number
  readonly stamp?: OldMarker
  readonly mayBeEmptied?: true
  readonly mayBeReplaced?: true
}

type OldMountMarker = Omit<MountMarker, 'marker'> & { readonly stamp: OldMarker }

type OldDataWait =
  | (DataWait & { readonly namesakeId?: string; readonly objections?: readonly string[] })
  | { readonly kind: 'held'; readonly volume: LockedVolume['volume']; readonly hold: LockedVolume['lock'] }
  | (Omit<Extract<DataWait, { kind: 'duplicate' }>, 'kind'> & { readonly kind: 'twin' })

/** The fields of a status that have moved into groups, or are gone. */
interface OldStatusFields {
  readonly appliedAtMs?: number
  readonly appliedBy?: string
  readonly dataFault?: DataFault
  readonly exposedPort?: number
  readonly localMounts?: readonly number[]
  readonly portFault?: PortFault
  readonly portless?: true
  readonly serving?: false
  readonly stamps?: readonly OldMountMarker[]
  readonly waitsToLeave?: true
}

interface OldStatus extends Omit<TaskStatus, 'dataWait'>, OldStatusFields {
  readonly data?: DataReport & Pick<OldStatusFields, 'stamps'>
  readonly dataWait?: OldDataWait
}

/** The fields of a task that have moved into groups. */
interface OldTaskFields
  extends
    Pick<RequestedActions, 'moveTo' | 'retry' | 'stopReason'>,
    Pick<TaskAssignment, 'insteadOf' | 'volumes'>,
    Pick<TaskData, 'unsearchedNodes'> {
  readonly assignedGenericResources?: TaskAssignment['genericResources']
  readonly databaseRole?: DatabaseRole
  readonly expectedData?: readonly OldExpectedData[]
  readonly logLimitBytes?: number
  readonly madeAtMs?: number
  readonly mustListen?: { readonly port?: number }
  readonly replacesPortless?: true
  readonly volumesRecorded?: true
}

/** The part of a task that both managers and workers store. */
type TaskPart = Pick<
  Task,
  | 'serviceAnnotations'
  | 'slot'
  | 'jobIteration'
  | 'origin'
  | 'rollout'
  | 'assignment'
  | 'data'
  | 'requested'
  | 'status'
>

interface OldTask extends Omit<TaskPart, 'status'>, OldTaskFields {
  readonly status: OldStatus
  readonly rollout?: TaskRollout & { readonly admitted?: true }
  readonly data?: TaskData & { readonly expected?: readonly OldExpectedData[] }
}

/** Converts a task in the store or in a worker's database. Returns `task` itself if it is up to date. */
export function upgradeTask<T extends TaskPart>(task: T): T {
  return isOldTask(task) ? (convertTask(task) as T) : task
}

/** Spelled out, because it runs for each write to a task. */
function isOldTask(task: OldTask): boolean {
  const { status } = task
  const oldField =
    task.madeAtMs ??
    task.assignedGenericResources ??
    task.databaseRole ??
    task.expectedData ??
    task.insteadOf ??
    task.logLimitBytes ??
    task.moveTo ??
    task.mustListen ??
    task.replacesPortless ??
    task.retry ??
    task.stopReason ??
    task.unsearchedNodes ??
    task.volumes ??
    task.volumesRecorded ??
    task.rollout?.admitted ??
    task.data?.expected?.find((expected: OldExpectedData) => expected.stamp) ??
    status.appliedAtMs ??
    status.appliedBy ??
    status.dataFault ??
    status.exposedPort ??
    status.localMounts ??
    status.portFault ??
    status.portless ??
    status.serving ??
    status.stamps ??
    status.waitsToLeave ??
    status.data?.stamps
  return (
    oldField !== undefined ||
    hasOldLabels(task.serviceAnnotations.labels) ||
    (status.dataWait !== undefined && upgradeDataWait(status.dataWait) !== status.dataWait)
  )
}

function convertTask(old: OldTask): TaskPart {
  const { madeAtMs, logLimitBytes, origin, mustListen, replacesPortless, rollout, ...a } = old
  const { assignedGenericResources: genericResources, insteadOf, volumes, assignment, ...b } = a
  const { expectedData, unsearchedNodes, volumesRecorded, data, ...c } = b
  const { moveTo, retry, stopReason, requested, databaseRole, serviceAnnotations, status, ...task } = c
  const { admitted: _, ...keptRollout } = rollout ?? {}
  const predecessor: Predecessor | undefined = mustListen
    ? { kind: 'listening', ...mustListen }
    : replacesPortless && { kind: 'portless' }
  // The records of the oldest format lack `mountedBy`. Only a running task is sure to have its replica's newest data.
  const isRecorded = status.state === TaskState.Running ? undefined : volumesRecorded
  const expected = (data?.expected ?? expectedData)?.map(upgradeExpectedData)
  const isGlobal = task.slot === 0 && task.jobIteration === undefined
  return {
    ...fieldGroup({
      clusterMs: madeAtMs,
      origin: fieldGroup({ logLimitBytes, ...origin }),
      rollout: fieldGroup({ predecessor, ...keptRollout }),
      assignment: fieldGroup({ genericResources, insteadOf, volumes, ...assignment }),
      data: fieldGroup({ unsearchedNodes, isRecorded, ...data, expected }),
      requested: fieldGroup({ moveTo, retry, stopReason, ...requested }),
      replicaRole: databaseRole && upgradeDatabaseRole(databaseRole),
    }),
    ...task,
    serviceAnnotations: {
      ...serviceAnnotations,
      labels: upgradeServiceLabels(serviceAnnotations.labels, isGlobal),
    },
    status: upgradeStatus(status),
  }
}

function upgradeExpectedData(old: OldExpectedData): ExpectedData & { readonly index: number } {
  const { stamp, mayBeEmptied: _emptied, mayBeReplaced: _replaced, ...expected } = old
  return { ...(stamp && { marker: upgradeMarker(stamp) }), ...expected }
}

function upgradeStatus(old: OldStatus): TaskStatus {
  const { serving, portless, portFault, exposedPort, waitsToLeave: _, ...a } = old
  const { dataFault, localMounts, stamps, data, dataWait, appliedAtMs, appliedBy, ...status } = a
  const { stamps: oldMarkers = stamps, ...report } = data ?? {}
  const markers = oldMarkers?.map(({ stamp, ...mount }) => ({ ...mount, marker: upgradeMarker(stamp) }))
  const portWait: PortWait | undefined =
    serving === false
      ? { kind: 'starting', ...fieldGroup({ namesNoPort: portless }) }
      : portless && { kind: 'timed-out', ...fieldGroup({ fault: portFault }) }
  return {
    ...fieldGroup({
      portWait,
      mainPort: exposedPort,
      data: fieldGroup({ fault: dataFault, localMounts, markers, ...report }),
      dataWait: dataWait && upgradeDataWait(dataWait),
      applied:
        appliedAtMs === undefined ? undefined : { atMs: appliedAtMs, ...fieldGroup({ by: appliedBy }) },
    }),
    ...status,
  }
}

function upgradeDataWait(old: OldDataWait): DataWait {
  if (old.kind === 'held') return { kind: 'locked', volume: old.volume, lock: old.hold }
  if (old.kind === 'twin') return { ...old, kind: 'duplicate' }
  const { namesakeId, objections, ...wait } = old
  const renamed = fieldGroup({ sameHostnameNodeId: namesakeId, reasons: objections })
  return renamed === undefined ? old : { ...wait, ...renamed }
}
