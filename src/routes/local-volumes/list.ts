// Builds the list for `skep volume ls`: one row for each volume on each node. It merges what the nodes report now with
// the store's records (`LocalVolume`), each of which describes one node's files of a volume, called a copy.

import type { Env } from '../../env/env.js'
import { errorText } from '../../model/errors.js'
import { formatSecond } from '../../model/volumes/data-check.js'
import {
  isFound,
  anonymousName,
  isChosen,
  isCurrent,
  isTemplate,
  parseVolumeName,
  parseServiceName,
  replicaName,
  type VolumeName,
} from '../../model/volumes/local-volumes.js'
import { matchesStack, type StackFilter } from '../../model/volumes/stack-filter.js'
import { getHostname, type LocalVolume, type Node } from '../../model/objects.js'
import { listBackups, findCopy, isUnknown, listTasksUsing } from '../../manager/data/copies.js'
import type { View } from '../../store/schema.js'
import { isInLastBackup } from '../../manager/data/last-backup.js'
import { findActiveMove } from '../../manager/data/moves.js'
import { createDataInspector, type InspectData } from '../../wire/calls/inspect-data.js'
import { volumeCalls, type ArgsOf, type NodeVolume } from '../../wire/calls/volume-calls.js'
import type { RequestAccess } from '../access/request-access.js'
import { groupBy } from '../../env/group-by.js'
import { mapLimit } from '../../env/map-limit.js'
import type { NodeVolumeList } from '../schema/local-volumes.js'

const nodesAtOnce = 100

type Row = NodeVolumeList['volumes'][number]

interface NodeReport {
  readonly nodeId: string
  readonly hostname: string
  readonly volumes: readonly NodeVolume[]
  /** Set if the node did not respond, and explains why. */
  readonly warning?: string
}

interface VolumeSelection {
  /** Spares each node a walk through all files of its volumes. */
  readonly skipSizes?: boolean
  /** Default: all volumes and paths. */
  readonly names?: readonly string[] | undefined
  /** Default: all nodes. */
  readonly nodeIds?: readonly string[]
  /** Default: the volumes of all stacks, and of none. */
  readonly stack?: StackFilter
}

/** Lists the volumes that the nodes report, plus those that are recorded in the store but that no node reports. */
export async function listVolumes(
  access: RequestAccess,
  view: View,
  { skipSizes = false, names, nodeIds, stack }: VolumeSelection = {},
): Promise<NodeVolumeList> {
  const isAsked = (nodeId: string) => nodeIds === undefined || nodeIds.includes(nodeId)
  const nodes = view.nodes.list().filter(({ id, witness }) => witness !== true && isAsked(id))
  const copies = view.localVolumes
    .list()
    .filter(({ source }) => stack === undefined || matchesStack(stack, source))
  const copiesByNode = groupBy(copies, ({ nodeId }) => nodeId)
  const askForVolumes = (node: Node) => {
    const bindCopies = (copiesByNode.get(node.id) ?? []).filter(({ type }) => type === 'bind')
    const paths = bindCopies.map(({ source }) => source)
    return askNode(access, node, { paths, skipSizes, ...(names && { names }), ...(stack && { stack }) })
  }
  const reports = await Promise.all(mapLimit(nodes, nodesAtOnce, askForVolumes))

  const rows: Row[] = []
  for (const report of reports) {
    for (const volume of report.volumes) rows.push(describeReported(view, volume, report))
  }
  const reportByNode = new Map(reports.map((report) => [report.nodeId, report]))
  for (const copy of copies) {
    if (!isAsked(copy.nodeId) || names?.includes(copy.source) === false) continue
    const report = reportByNode.get(copy.nodeId)
    if (needsOwnRow(copy, report)) rows.push(describeUnreported(view, copy, report))
  }
  rows.sort((a, b) => a.name.localeCompare(b.name) || a.hostname.localeCompare(b.hostname))

  const warnings = reports.map(({ warning }) => warning).filter((warning) => warning !== undefined)
  return { volumes: rows, warnings: warnings.sort() }
}

function describeReported(view: View, volume: NodeVolume, { nodeId, hostname }: NodeReport): Row {
  const isPlain = volume.driver === 'local' && volume.options === undefined
  const use = describeUse(view, parseVolumeName(volume.name), nodeId)
  return { ...volume, ...(isPlain && { isPlain }), nodeId, hostname, ...use }
}

/** Whether to list a copy from the store's record. @param report undefined if the copy's node was removed. */
function needsOwnRow(copy: LocalVolume, report: NodeReport | undefined): boolean {
  if (report?.volumes.some(({ name }) => name === copy.source)) return false
  const isUnused = isFound(copy) || (!isCurrent(copy) && copy.lock === undefined)
  if (!isUnused) return true
  // An unused copy is worth a row only if it is a host path on a node that is still in the swarm.
  return copy.type === 'bind' && report !== undefined
}

function describeUnreported(view: View, copy: LocalVolume, report: NodeReport | undefined): Row {
  const { source: name, nodeId, hostname } = copy
  const driver = copy.type === 'bind' ? 'bind' : 'local'
  const use = describeUse(view, copy, nodeId)
  const absence = explainAbsence(copy, report)
  const status = [use.status, absence].filter(Boolean).join('; ')
  return { name, driver, containers: [], nodeId, hostname, ...use, ...(absence && { absence }), status }
}

async function askNode(access: RequestAccess, node: Node, request: ArgsOf<'list'>): Promise<NodeReport> {
  const hostname = getHostname(node)
  const report = { nodeId: node.id, hostname, volumes: [] }
  if (node.status.state !== 'ready') return { ...report, warning: `${hostname} is ${node.status.state}` }
  try {
    const callee = access.getCallee(node.id)
    return { ...report, volumes: await callee.call(volumeCalls.list, request, { purpose: 'skep volume ls' }) }
  } catch (error) {
    // The node's error may name any volume or container.
    return {
      ...report,
      warning: access.restriction ? `${hostname} did not list its volumes` : errorText(error),
    }
  }
}

function describeUse(view: View, volume: VolumeName, nodeId: string) {
  const copy = findCopy(view, volume, nodeId)
  const running = listTasksUsing(view, volume, nodeId).map((task) =>
    task.slot === 0 ? task.serviceAnnotations.name : replicaName(task),
  )
  const users = [...new Set([...(copy?.users ?? []), ...running])].toSorted()
  const removedUsers = users.filter(
    (replica) => view.services.countBy('name', parseServiceName(replica).toLowerCase()) === 0,
  )
  const move = findActiveMove(view, volume.source)
  const recorded = copy !== undefined && isChosen(copy)
  const left = anonymousName.test(volume.source) ? describeLeftVolume(view, volume.source, nodeId) : undefined
  let status = ''
  if (move?.restore !== undefined) status = `being restored on ${move.to.hostname}`
  else if (move?.from.nodeId === nodeId) status = `moving to ${move.to.hostname}`
  else if (move?.to.nodeId === nodeId) status = `arriving from ${move.from.hostname}`
  else if (left !== undefined && users.length === 0) status = left
  else if (copy?.state?.kind === 'newer') status = 'newer copy from before the swarm was restored'
  else if (copy?.state?.kind === 'old') status = `old copy from ${formatSecond(copy.state.sinceMs)}`
  else if (!recorded && users.length === 0 && !isUnknown(view, volume)) status = 'other copy'
  else if (removedUsers.length > 0 && removedUsers.length === users.length)
    status = `kept for the removed ${removedUsers.join(', ')}`
  return { users, removedUsers, recorded, status, ...describeBackups(view, copy) }
}

/** An outdated copy has no users, and so shows no backup: the backups hold the files of another node. */
function describeBackups(
  view: View,
  copy: LocalVolume | undefined,
): Pick<Row, 'lastBackupAt' | 'hasBackupFailed'> {
  if (copy === undefined) return {}
  const replicas = copy.users
  const jobs = listBackups(view, copy.source).filter(({ id }) => replicas.includes(id))
  const { last } = jobs.find((job) => isInLastBackup(view, job, copy)) ?? {}
  const hasFailed = replicas.some((replica) => view.backups.get(replica)?.failure !== undefined)
  return {
    ...(last && { lastBackupAt: formatSecond(last.snapshot?.atMs ?? last.atMs) }),
    ...(hasFailed && { hasBackupFailed: true }),
  }
}

/** Names the replica that left an anonymous volume behind, if the swarm keeps the volume for that reason. */
function describeLeftVolume(view: View, name: string, nodeId: string): string | undefined {
  for (const task of view.tasks.by('node', nodeId)) {
    const kept = task.keptVolumes?.find((volume) => volume.name === name && volume.state !== 'released')
    if (kept !== undefined) return `left behind by ${replicaName(task)} at ${kept.target}`
  }
  return undefined
}

/** Explains why a volume recorded in the store is missing from its node's report. Undefined if that is expected. */
function explainAbsence(copy: LocalVolume, report: NodeReport | undefined): Row['absence'] {
  if (report === undefined) return 'node removed'
  if (report.warning !== undefined) return 'node unreachable'
  if (copy.type === 'bind' || isTemplate(copy) || copy.lock !== undefined) return undefined
  const mayNeverHaveExisted = copy.users.length === 0 && !copy.marker
  return mayNeverHaveExisted ? undefined : 'missing'
}

/** Returns the function with which a route asks a node about its volumes and paths. */
export function createInspector(env: Env, access: RequestAccess): InspectData {
  return createDataInspector(env, (nodeId) => access.getCallee(nodeId))
}
