// Finds the problems with local volumes that `skep status` shows, such as data that a service no longer mounts or whose
// node is down, and suggests remedies. A "copy" is the record of a volume on one node (`LocalVolume`). "Scratch" files
// are those that a label declares disposable.
import { backupLabel } from '../../model/backups/backups.js'
import { replacementId } from '../../model/volumes/data-check.js'
import { readValidLabel } from '../../model/labels/index.js'
import {
  getDataId,
  isSameData,
  listSpecMounts,
  listTaskMounts,
  parseVolumeName,
  buildReplicaIdentity,
  parseServiceName,
  replicaName,
  volumeKey,
} from '../../model/volumes/local-volumes.js'
import { findDatabaseMount } from '../../model/volumes/database-mounts.js'
import { scratchLabel } from '../../model/volumes/mount-kinds.js'
import {
  getHostname,
  type Copy,
  type DataWait,
  type LocalVolume,
  type Service,
  type Task,
  type VolumeMove,
} from '../../model/objects.js'
import { findMountAt } from '../../model/volumes/service-data.js'
import { listLiveReleases, getReleases } from '../../model/services/releases.js'
import { argv, commandLine, quoteCommand } from '../../model/text/shell.js'
import { isRunning } from '../../model/tasks/task-predicates.js'
import { isRollback } from '../../model/services/update-state.js'
import { hasEnded } from '../../model/volumes/volume-move.js'
import { findDataLocations, listRequiredCopies } from '../data/locations.js'
import { isKnownData, isReplaced, listLeftVolumes } from '../data/kept-volumes.js'
import { hasReturned, isDownOrRemoved } from '../data/leases.js'
import { findDeclaringSpec, mayMount } from '../data/mounts.js'
import { listDroppedMounts } from '../data/services.js'
import { isActivePassive } from '../../model/services/active-passive.js'
import { nodeArgument } from '../policy/node-argument.js'
import { statusTimeMs } from '../orchestrator/spec.js'
import {
  listCopies,
  findCopy,
  getCopyHostname,
  findReadyNode,
  findReplicaService,
  isRebuildable,
} from '../data/copies.js'
import {
  describeWait,
  mountByNameCommand,
  suggestRestore,
  useCommand,
  describeRemedy,
  type DataRemedy,
} from '../data/waits.js'
import type { View } from '../../store/schema.js'
import {
  blameDownNode,
  problemId,
  type Remedy,
  type Problem,
  type ProblemFacts,
  type Warning,
} from './problem.js'

/** Finds the data that a service no longer mounts since an update, for example because a volume was renamed. */
export function findDroppedDataProblems(view: View, services: readonly Service[]): readonly Problem[] {
  const names = new Set(services.map(({ spec }) => spec.Name.toLowerCase()))
  const copies = view.localVolumes
    .unsorted()
    .filter(({ mountedBy }) => mountedBy.some(({ serviceName }) => names.has(serviceName.toLowerCase())))
  return copies.flatMap((copy) =>
    listDroppedMounts(view, copy).flatMap(
      ({ serviceName: name, slot, target, subpath, isAbandoned }): Problem | readonly [] => {
        const service = findReplicaService(view, name)
        if (service === undefined || isAbandoned) return []
        const { previous } = getReleases(service)
        const hostname = getCopyHostname(view, copy)
        const before = findMountAt(previous?.spec ?? {}, target)
        // After a rollback, the previous spec is the one that the user has rejected.
        const hadIt =
          before !== undefined &&
          !isRollback(service) &&
          isSameData(getDataId(before, buildReplicaIdentity(service, slot)), { ...copy, subpath })
        const data = `${subpath && `the directory ${subpath} of `}${volumeKey(copy)}`
        return {
          id: problemId('unmounted', copy.id, name, subpath),
          kind: 'data-left-behind',
          text: `${name} no longer mounts ${data} at ${target}, and its data is on ${hostname}`,
          remedies: [
            {
              text: 'Mount it as before.',
              ...(hadIt && {
                kind: 'service-rollback',
                command: argv('docker service rollback --detach', name),
              }),
            },
            suggestForget(view, copy),
          ],
          services: [name],
        }
      },
    ),
  )
}

/** Finds the anonymous volumes that hold data, but that the service's replica has left behind when it restarted. */
export function findLeftVolumeProblems(view: View, service: Service): readonly Problem[] {
  const { Name: name } = service.spec
  const problems: Problem[] = []
  for (const { volume, owner, isTemporary } of listLeftVolumes(view, service)) {
    const { name: source, target, state } = volume
    const node = view.nodes.get(owner.nodeId)
    const hasData = state === 'written' || (isKnownData(service, target) && node?.status.state !== 'ready')
    if (node === undefined || !hasData || !isReplaced(view, owner)) continue
    const hostname = nodeArgument(view, node)
    const remedies: Remedy[] = [
      {
        text: `${node.status.state === 'ready' ? 'Mount' : `Bring ${hostname} back. Then mount`} that volume by its name, so that ${name} returns to it and stays there. What it has written since then stays behind. In a Compose file, add the volume as external.`,
        kind: 'service-update',
        command: mountByNameCommand(name, volume),
      },
      {
        text: 'If you do not need these files, delete them.',
        command: argv('skep volume rm', source, { '--node': hostname }),
      },
    ]
    const label = scratchLabel(service.spec, [volume])
    if (label !== undefined)
      remedies.push({
        text: `If the files in ${commandLine([target])} are always scratch, say so. Skep then deletes such volumes.`,
        kind: 'service-update',
        command: argv('docker service update --detach', { '--label-add': label }, name),
      })
    problems.push({
      id: problemId('anonymous', source),
      kind: 'data-left-behind',
      text: `${replicaName(owner)} has started without its files in ${target}. They are in the anonymous volume ${source.slice(0, 12)} on ${getHostname(node)}${isTemporary ? ', until later updates delete it' : ''}`,
      remedies,
      services: [name],
    })
  }
  return problems
}

/**
 * Finds volumes that a restored swarm runs from an older copy, because the node with the newer files returned too late.
 */
export function findNewerDataProblems(view: View): readonly Problem[] {
  return view.localVolumes.unsorted().flatMap((copy): Problem | readonly [] => {
    if (copy.state?.kind !== 'newer' || view.nodes.get(copy.nodeId) === undefined) return []
    const used = listCopies(view, copy).filter(({ users }) =>
      users.some((replica) => findReplicaService(view, replica)),
    )
    if (used.length === 0) return []
    return {
      id: problemId('newer', copy.id, copy.state.sinceMs),
      kind: 'data-left-behind',
      text: `${getCopyHostname(view, copy)} has returned with newer files in ${volumeKey(copy)} than those that the restored swarm has started on`,
      remedies: [
        ...used.map((older) => ({
          text: `Switch to the newer files. What was written since the restore stays behind on ${nodeArgument(view, older)}.`,
          command: useCommand(view, older, nodeArgument(view, copy)),
        })),
        suggestForget(view, copy),
      ],
      services: [...new Set(used.flatMap(({ users }) => users.map(parseServiceName)))],
    }
  })
}

export const failedInitId = ({ source, failedInit }: LocalVolume): string =>
  problemId('init', source, failedInit?.taskId)

/**
 * Finds the volumes that a failed first start has left half initialized. The problem stays even if a later task runs,
 * because database images skip their init scripts once the directory has files.
 */
export function findFailedInitProblems(view: View): readonly Problem[] {
  return view.localVolumes.unsorted().flatMap((copy): Problem | readonly [] => {
    if (copy.failedInit === undefined) return []
    const users = copy.users.filter(
      (replica) => findReplicaService(view, replica) && mayMount(view, replica, copy),
    )
    const services = [...new Set(users.map(parseServiceName))]
    if (services.length === 0) return []
    const { taskId, replica } = copy.failedInit
    const node = nodeArgument(view, copy)
    const erase =
      copy.type === 'volume'
        ? `run ${quoteCommand(argv('skep volume rm', copy.source, { '--node': node }))}`
        : `empty that directory on ${node}`
    return {
      id: failedInitId(copy),
      kind: 'half-initialized',
      text: `the first start of ${replica} failed after it had written to ${volumeKey(copy)} on ${getCopyHostname(view, copy)}, so later starts may skip the rest of its init scripts`,
      remedies: [
        {
          text: 'See what has failed. If you complete the data by hand, accept this problem.',
          ...(view.tasks.get(taskId) && { command: argv('docker service logs', taskId) }),
        },
        {
          text: `To start afresh without this data, run ${quoteCommand(argv('skep down', ...services))}. Then ${erase}, and deploy a correction.`,
        },
      ],
      services,
    }
  })
}

function mayMountLocally(service: Service): boolean {
  return listLiveReleases(service).some(({ spec }) => listSpecMounts(spec).length > 0)
}

/** How long the status notes that a task has started on a replaced directory. */
const replacedNoteMs = 24 * 3600_000

/**
 * Warns of tasks that have started on a directory whose contents somebody has replaced. Skep notices that because the
 * ID that it wrote onto the directory (the marker) is gone. A user's deliberate restore looks the same, so this is only
 * a warning.
 */
export function findReplacedDataWarnings(
  { view, nowMs }: ProblemFacts,
  service: Service,
): readonly Warning[] {
  if (!mayMountLocally(service)) return []
  const { id, spec } = service
  return view.tasks
    .by('service', id)
    .filter((task) => isRunning(task) && nowMs - statusTimeMs(task) < replacedNoteMs)
    .flatMap((task) =>
      listTaskMounts(task).flatMap((mount): Warning | readonly [] => {
        const former = task.data?.expected?.find(({ index }) => index === mount.index)?.marker
        const now = task.status.data?.markers?.find(({ index }) => index === mount.index)?.marker
        const copy = findCopy(view, mount, task.nodeId ?? '')
        if (!copy || !former?.hasFiles || former.id === undefined || now?.id !== replacementId(former.id))
          return []
        const text = `${replicaName(task)} has started on files that somebody has put in the place of its ${volumeKey(copy)} on ${getCopyHostname(view, copy)}`
        return { text, services: [spec.Name] }
      }),
    )
}

/**
 * For a service without tasks, finds data that is gone, or is on a node that is down or removed. A service with tasks
 * needs no such check, because its waiting task reports the loss.
 */
export function findUnreachableDataProblems(view: View, { spec }: Service): readonly Problem[] {
  const { Name: name } = spec
  return view.localVolumes.by('service', name).flatMap((copy): Problem | readonly [] => {
    const node = view.nodes.get(copy.nodeId)
    if (node !== undefined && node.status.state !== 'down' && !copy.isMismatched) return []
    if (!copy.users.some((replica) => parseServiceName(replica) === name && mayMount(view, replica, copy)))
      return []
    const hostname = getCopyHostname(view, copy)
    const { fate, keep } = describeLoss(view, copy)
    return {
      id: problemId(
        'unreachable',
        name,
        copy.id,
        node?.status.state === 'down' ? node.status.sinceMs : copy.marker?.atMs,
      ),
      kind: 'data-unreachable',
      text: `${name} has its data in ${volumeKey(copy)} on ${hostname}, which ${fate}`,
      remedies: [...keep, ...suggestRestore(view, copy).map(toRemedy), suggestForget(view, copy)],
      services: [name],
      ...blameDownNode(view, [copy.nodeId]),
    }
  })
}

/** Says what has happened to the node of an unreachable copy, and how to keep the data. */
function describeLoss(view: View, copy: Copy): { readonly fate: string; readonly keep: readonly Remedy[] } {
  const state = view.nodes.get(copy.nodeId)?.status.state
  const node = nodeArgument(view, copy)
  if (state === undefined) return { fate: 'was removed from the swarm', keep: [suggestRejoin(view, copy)] }
  if (state === 'down') return { fate: 'is down', keep: [{ text: `Bring ${node} back.` }] }
  return {
    fate: 'no longer has these files',
    keep: [{ text: `Put the right data back on ${node}.` }, suggestAccept(view, copy)],
  }
}

/** Finds the containers outside the swarm that have started to write to the data of a running task. */
export function findSecondWriterProblems(view: View, service: Service): readonly Problem[] {
  if (!mayMountLocally(service)) return []
  const { id, spec } = service
  return view.tasks.by('service', id).flatMap((task): Problem | readonly [] => {
    const { writer } = task.status.data?.fault ?? {}
    const copy = faultyCopy(view, task)
    if (writer === undefined || copy === undefined || !isRunning(task)) return []
    return {
      id: problemId('writer', task.id, writer),
      kind: 'second-writer',
      text: `${replicaName(task)} and the container ${writer} both write to ${volumeKey(copy)} on ${copy.hostname}`,
      remedies: [...suggestDataFaultRemedies(view, task), ...suggestScratch(view, task)],
      services: [spec.Name],
    }
  })
}

/** Returns the remedies if a task has no node because of its data. */
export function suggestDataWaitRemedies(view: View, dataWait: DataWait | undefined): readonly Remedy[] {
  const [, ...remedies] = dataWait === undefined ? [] : describeWait(view, dataWait)
  return remedies.map(toRemedy)
}

function toRemedy(remedy: DataRemedy): Remedy {
  const sentence = (clause: string) => `${clause.charAt(0).toUpperCase()}${clause.slice(1)}.`
  return remedy.command === undefined || remedy.needsNode === true
    ? { text: sentence(describeRemedy(remedy)) }
    : { text: sentence(remedy.goal), ...(remedy.kind && { kind: remedy.kind }), command: remedy.command }
}

/** Returns the remedies if the task's node has found its data missing, unexpected, or in use by another container. */
export function suggestDataFaultRemedies(view: View, task: Task): readonly Remedy[] {
  const copy = faultyCopy(view, task)
  if (copy === undefined) return []
  const node = nodeArgument(view, copy)
  const { index, writer, isUnmounted } = task.status.data?.fault ?? {}
  if (writer !== undefined) {
    return [
      {
        text: `Run ${quoteCommand(argv('docker stop', writer))} on ${node}. Remove that container, so that no reboot starts it again.`,
      },
    ]
  }
  const expected = task.data?.expected?.find((expected) => expected.index === index)
  if (isUnmounted || (expected?.wasOnShare && expected.oldSinceMs === undefined))
    return [
      { text: `Mount the share on ${node}. The task then starts by itself.` },
      {
        text: `To start without the share, ${isUnmounted ? 'remove it from /etc/fstab' : 'put a file into that directory'}.`,
      },
    ]
  if (expected !== undefined && expected.marker === undefined)
    return [suggestAccept(view, copy), { text: `To start empty, move these files away on ${node}.` }]
  if (isRebuildable(view, copy)) return [suggestForget(view, copy)]
  return [
    {
      text: `Put the right data back on ${node}. The task starts as soon as it finds a file, so stop the service while you copy.`,
    },
    ...suggestRestore(view, copy).map(toRemedy),
    suggestAccept(view, copy),
    suggestForget(view, copy),
  ]
}

/** The reasons to wait that leave the data intact and reachable, such as a drained node. */
const placementWaits: readonly DataWait['kind'][] = [
  'drained',
  'paused',
  'unfit',
  'apart',
  'ambiguous',
  'duplicate',
]

/**
 * Suggests the label that declares a task's files as scratch, so that the task can run on any node. It is never
 * suggested when data is lost, because the service would then start empty after each later loss too.
 */
export function suggestScratch(view: View, task: Task): readonly Remedy[] {
  const { dataWait, data: { fault: dataFault } = {} } = task.status
  const isIntact = dataWait ? placementWaits.includes(dataWait.kind) : dataFault?.writer !== undefined
  if (!isIntact) return []
  const mounts = findDataLocations(view, task)
    .filter((location) =>
      dataFault === undefined
        ? location.isUnknown || listRequiredCopies(location).length > 0
        : location.volume.index === dataFault.index,
    )
    .map(({ volume }) => volume)
  // The label would let a second server start.
  if (dataWait?.kind === 'duplicate' && findDatabaseMount(task) !== undefined) return []
  const spec = findDeclaringSpec(view, task)
  // Do not suggest scratch for a path that the user backs up, replicates or has named in `skep.data`. The value `all` does not
  // count, because `skep deploy` adds it automatically.
  const declared = readValidLabel(spec.Labels, 'skep.data') ?? []
  const isProtected = spec.Labels?.[backupLabel] !== undefined || isActivePassive(spec.Labels)
  if (isProtected || mounts.some(({ target }) => declared.includes(target))) return []
  const label = scratchLabel(spec, mounts)
  if (label === undefined) return []
  const sharers = new Set(
    mounts
      .flatMap((mount) => view.services.by('localVolume', volumeKey(mount)))
      .filter(({ id }) => id !== task.serviceId),
  )
  const names = Array.from(sharers, (sharer) => sharer.spec.Name).join(', ')
  return [
    {
      text: `If the files in ${mounts.map(({ target }) => commandLine([target])).join(', ')} are scratch, say so.${names && ` It then no longer shares them with ${names}.`} In a Compose file, add this label to deploy.labels.`,
      kind: 'service-update',
      command: argv('docker service update --detach', { '--label-add': label }, task.serviceAnnotations.name),
    },
  ]
}

function faultyCopy(view: View, task: Task): Copy | undefined {
  const node = view.nodes.get(task.nodeId)
  const mount =
    task.status.data?.fault &&
    listTaskMounts(task).find(({ index }) => index === task.status.data?.fault?.index)
  return node && mount && { ...mount, nodeId: node.id, hostname: getHostname(node) }
}

/** Returns the remedy that gets back the data of a removed node. */
function suggestRejoin(view: View, copy: Copy): Remedy {
  const namesake = findReadyNode(view, copy)
  if (namesake === undefined) return { text: `Join the host ${nodeArgument(view, copy)} to the swarm again.` }
  const node = nodeArgument(view, namesake)
  return {
    text: `If the new node ${node} is the same host, use the data there.`,
    command: argv('skep volume use', copy.source, node),
  }
}

function suggestAccept(view: View, copy: Copy): Remedy {
  const node = nodeArgument(view, copy)
  return {
    text: `Accept the files that ${node} has now, for example after you have restored a backup.`,
    command: argv('skep volume use', copy.source, node),
  }
}

function suggestForget(view: View, copy: Copy): Remedy {
  return {
    text: isRebuildable(view, copy)
      ? 'Let Skep forget these files, and copy the primary again.'
      : 'If you do not need that data, let Skep forget it. This deletes no files.',
    command: argv('skep volume forget', copy.source, { '--node': nodeArgument(view, copy) }),
  }
}

/** Finds the volume moves that must retry a step or have lost a node, and those that failed and were not tried again. */
export function findMoveProblems(view: View): readonly Problem[] {
  const moves = view.volumeMoves.unsorted()
  const neededNodes = ({ from, to, restore }: VolumeMove) => (restore ? [to] : [from, to])
  const hasLostNode = (move: VolumeMove) => neededNodes(move).some(({ nodeId }) => !view.nodes.get(nodeId))
  const isRetried = ({ volumes, createdAtMs }: VolumeMove) =>
    moves.some((other) => other.createdAtMs > createdAtMs && other.volumes.some((v) => volumes.includes(v)))
  return moves.flatMap((move): Problem | readonly [] => {
    const { id, volumes, from, to, state, replace, restore } = move
    const lost = neededNodes(move).find(({ nodeId }) => isDownOrRemoved(view, nodeId))
    const error = move.error ?? (lost && `node ${lost.hostname} is down`)
    const isStuck = !hasEnded(move) && error !== undefined
    if (!isStuck && (state !== 'failed' || isRetried(move) || hasLostNode(move) || hasReturned(view, move)))
      return []
    const [name = ''] = volumes
    const replicas = volumes
      .flatMap((volume) => listCopies(view, parseVolumeName(volume)))
      .flatMap(({ users }) => users)
    const services = [...new Set(replicas.map(parseServiceName))]
    if (!isStuck && replicas.length > 0 && !replicas.some((replica) => findReplicaService(view, replica)))
      return []
    const base = {
      id: problemId('move', id, isStuck ? 'stuck' : state),
      kind: isStuck ? 'move-stuck' : 'move-failed',
      services,
      // A stuck move is not attributed to the down node. The move may keep its tasks stopped, so the user must see its
      // own remedies.
      ...(!isStuck && lost && blameDownNode(view, [lost.nodeId])),
    } as const
    const outcome = `${isStuck ? 'is stuck' : 'failed'}: ${error}`
    const cancel = argv('skep volume move', name, { '--cancel': true })
    if (restore !== undefined) {
      const remedy = isStuck
        ? { text: 'Remove the cause, or cancel the restore.', command: cancel }
        : { text: 'Nothing was replaced. Remove the cause, and restore it again.' }
      return { ...base, text: `the restore of ${name} on ${to.hostname} ${outcome}`, remedies: [remedy] }
    }
    const source = nodeArgument(view, from)
    const options = { '--from': source, '--replace': replace || move.needsReplace }
    return {
      ...base,
      text: `the move of volume ${name} from ${from.hostname} to ${to.hostname} ${outcome}`,
      remedies: isStuck
        ? [
            { text: `Cancel the move. The data stays on ${source}.`, command: cancel },
            { text: 'Remove the cause. The move then continues by itself.' },
          ]
        : [
            {
              text: `The data is still on ${source}. Remove the cause, and try again.`,
              command: argv('skep volume move', name, nodeArgument(view, to), options),
            },
          ],
    }
  })
}
