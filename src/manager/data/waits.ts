// Explains to users why a task waits for its local data (`DataWait`), and what they can do about it. Both the task's
// error and the remedies in `skep status` come from `describeWait`. A "copy" is a volume's files on one node.
import { fullVisibility, foreignService } from '../../model/access/visibility.js'
import { formatSecond } from '../../model/volumes/data-check.js'
import { describeLock } from '../../model/volumes/lock.js'
import { isTemplate, volumeKey } from '../../model/volumes/local-volumes.js'
import type { AnonymousVolume, Copy, DataWait, NodeWait } from '../../model/objects.js'
import type { RemedyKind } from '../../model/problems/problem-kinds.js'
import { isActivePassive } from '../../model/services/active-passive.js'
import { argv, quoteCommand, type Argv } from '../../model/text/shell.js'
import { getStackName } from '../../model/stacks/stack.js'
import type { View } from '../../store/schema.js'
import { nodeArgument } from '../policy/node-argument.js'
import { describeRestoreRemedy, findCopy, findReplicaService, isRebuildable } from './copies.js'
import { formatLocation } from './locations.js'
import { isMirror } from './mirrors.js'

export interface DataRemedy {
  /** An imperative in lower case, such as `bring the node back`. */
  readonly goal: string
  readonly command?: Argv
  readonly kind?: RemedyKind
  /** Set if the command contains a placeholder for a node, which the user must replace. */
  readonly needsNode?: boolean
}

/** Returns a task's error: `volume db_data is on node-2, which is down: bring the node back, or run …`. */
export function waitText(view: View, wait: DataWait, visibility = fullVisibility): string {
  const [cause, ...remedies] = describeWait(view, wait, visibility)
  return remedies.length === 0 ? cause : `${cause}: ${remedies.map(describeRemedy).join(', or ')}`
}

export function describeRemedy({ goal, command }: DataRemedy): string {
  return command === undefined ? goal : `run ${quoteCommand(command)} to ${goal}`
}

/**
 * Returns the cause of a wait, and its remedies. The first remedy keeps the data. A wait that ends by itself has none.
 */
export function describeWait(
  view: View,
  wait: DataWait,
  visibility = fullVisibility,
): readonly [cause: string, ...remedies: DataRemedy[]] {
  if ('anonymous' in wait) {
    const { anonymous, ...named } = wait
    if (anonymous !== undefined) return describeAnonymousWait(view, named, anonymous)
  }
  const location = 'copy' in wait ? formatLocation(view, wait.copy) : ''
  switch (wait.kind) {
    case 'locked': {
      const { volume, lock } = wait
      // A node's error may name the containers of any stack.
      const isHidden = lock.kind === 'undo' && lock.obstacle !== undefined && !visibility.includes(undefined)
      const obstacle = "'skep explain' shows the error to administrators"
      return [describeLock(volumeKey(volume), isHidden ? { ...lock, obstacle } : lock)]
    }
    case 'leased':
      return [
        `its former task may still write to ${volumeKey(wait.copy)} on ${wait.copy.hostname}, for up to the time of skep.failover`,
      ]
    case 'unrecorded':
      return [`shares a volume with ${wait.taskName}, which has not started yet`]
    case 'unsearched':
      return [
        `${volumeKey(wait.volume)} may exist on ${wait.hostnames.toSorted().join(', ')}, which does not answer`,
        { goal: 'repair the node' },
        { goal: 'drain it if it has no such data' },
      ]
    case 'ambiguous':
      return [
        `${volumeKey(wait.volume)} has files on ${wait.hostnames.toSorted().join(', ')}, and Skep cannot know which are the right ones`,
        {
          goal: 'choose them',
          command: argv('skep volume use', wait.volume.source, 'NODE'),
          needsNode: true,
        },
      ]
    case 'duplicate': {
      const { serviceName, volume, server } = wait
      const cause =
        server === undefined
          ? `runs the same program on ${volumeKey(volume)}`
          : `has its database in ${volumeKey(volume)}, which only one server may use`
      const duplicate = findReplicaService(view, serviceName)
      if (server === 'replica' && isActivePassive(duplicate?.spec.Labels))
        return [
          `each replica of ${serviceName} needs a node of its own`,
          { goal: 'bring a node back' },
          { goal: 'add one', command: argv('skep host add', 'USER@HOST'), needsNode: true },
        ]
      if (server === 'replica') {
        const scale = { goal: 'keep one replica', command: argv('docker service scale', `${serviceName}=1`) }
        return [
          `another replica of ${serviceName} ${cause}`,
          ...(duplicate?.spec.Mode?.Replicated ? [scale] : []),
          { goal: 'give each replica its own volume' },
        ]
      }
      if (duplicate === undefined || !visibility.includes(getStackName(duplicate)))
        return [
          `${foreignService} ${cause}`,
          { goal: "stop that service, which 'skep status' shows to administrators" },
        ]
      return [
        `service ${serviceName} ${cause}`,
        { goal: 'stop that service', command: argv('skep stop', serviceName) },
      ]
    }
    case 'unconfirmed': {
      const { copy, newerOn, seenOn } = wait
      // The server that restores a swarm becomes the node that made the backup, whatever its own name is.
      const { hostname } = findCopy(view, copy, copy.nodeId) ?? copy
      if (seenOn !== undefined)
        return [
          `${volumeKey(copy)} was on ${hostname} before the swarm was restored, and a node named ${seenOn.hostname} has that directory now`,
          {
            goal: `keep these files, which were in use at ${formatSecond(seenOn.atMs)} or later`,
            command: useCommand(view, copy, nodeArgument(view, seenOn)),
          },
          ...suggestRestoreOrForget(view, copy),
        ]
      if (newerOn === undefined)
        return [
          `${volumeKey(copy)} was on ${hostname} before the swarm was restored, and no node has shown it since`,
          { goal: 'bring its node or its files back' },
          ...suggestRestoreOrForget(view, copy),
        ]
      return [
        `${location}, but the restored swarm has found newer files on ${newerOn.hostname}`,
        { goal: 'take the newer files', command: useCommand(view, copy, nodeArgument(view, newerOn)) },
        { goal: 'keep the older ones', command: useCommand(view, copy, nodeArgument(view, copy)) },
      ]
    }
    case 'apart': {
      const { stays, moves, oldSinceMs } = wait
      const cause = `${formatLocation(view, stays)}, but ${formatLocation(view, moves)}`
      const target = nodeArgument(view, stays)
      if (oldSinceMs === undefined) return [cause, suggestMove(view, moves, target)]
      return [
        cause,
        {
          goal: `take the old copy there, from ${formatSecond(oldSinceMs)}`,
          command: useCommand(view, moves, target),
        },
        suggestMove(view, moves, target, { replace: true }),
      ]
    }
    case 'down':
    case 'removed':
      if (wait.sameHostnameNodeId !== undefined)
        return [
          `${location}, which is gone, but another node has its name`,
          {
            goal: 'use the data there, if that is the same host',
            command: useCommand(view, wait.copy, wait.sameHostnameNodeId),
          },
          ...suggestRestore(view, wait.copy),
          ...suggestRebuild(view, wait.copy),
        ]
      if (wait.kind === 'down')
        return [
          `${location}, which is down`,
          { goal: 'bring the node back' },
          ...suggestRestoreOrForget(view, wait.copy),
        ]
      return [
        `${location}, which was removed from the swarm`,
        { goal: 'join that host again' },
        ...suggestRestoreOrForget(view, wait.copy),
      ]
    case 'disconnected':
      return [`${location}, which has not reconnected yet`]
    case 'drained':
    case 'paused': {
      const command = argv('docker node update --availability active', nodeArgument(view, wait.copy))
      return [
        `${location}, which is ${wait.kind}`,
        { goal: 'use the node again', command },
        ...(hasNowhereToMove(view, wait.copy) ? [] : [suggestMove(view, wait.copy)]),
      ]
    }
    case 'unfit':
      return [
        `${location}, which cannot run the task (${wait.reasons.join('; ')})`,
        { goal: 'change the service or the node' },
        ...(isTemplate(wait.copy) ? [] : [suggestMove(view, wait.copy)]),
        suggestManualCopy(view, wait.copy),
      ]
    case 'occupied':
      return [`${location}, where ${wait.taskName} must stop first`]
    default:
      return wait satisfies never
  }
}

/** Like `describeWait`. The commands that move or choose a copy work only once the service mounts it by name. */
function describeAnonymousWait(
  view: View,
  wait: NodeWait,
  { serviceName, target }: NonNullable<NodeWait['anonymous']>,
): readonly [cause: string, ...remedies: DataRemedy[]] {
  const [cause, ...remedies] = describeWait(view, wait)
  const text = `its database in ${target} is in an anonymous volume, and ${cause}`
  const byName = mountByNameCommand(serviceName, { name: wait.copy.source, target })
  if (wait.kind !== 'down' && wait.kind !== 'removed')
    return [
      text,
      ...remedies.slice(0, 1),
      { goal: 'name the volume, so that you can move it', kind: 'service-update', command: byName },
    ]
  const forget = suggestRestoreOrForget(view, wait.copy)
  if (wait.sameHostnameNodeId !== undefined)
    return [
      text,
      { goal: 'use the data there, if that is the same host', kind: 'service-update', command: byName },
      ...forget,
    ]
  return wait.kind === 'down' ? [text, ...remedies] : [text, ...forget]
}

/** Returns the command that turns an anonymous volume into a named one. */
export function mountByNameCommand(serviceName: string, { name, target }: AnonymousVolume): Argv {
  const mount = `type=volume,source=${name},${csvField(`target=${target}`)}`
  return argv('docker service update --detach', { '--mount-add': mount }, serviceName)
}

/**
 * Quotes a field of `--mount`, which the docker CLI parses as CSV. The path comes from an image's `VOLUME`, so it may
 * contain any character.
 */
function csvField(text: string): string {
  return /[",\n]/.test(text) ? `"${text.replaceAll('"', '""')}"` : text
}

/**
 * Returns the remedy that moves a copy. A volume with a templated name must be copied by hand.
 * @param target undefined lets the user choose.
 */
function suggestMove(view: View, copy: Copy, target?: string, { replace = false } = {}): DataRemedy {
  if (isTemplate(copy)) return suggestManualCopy(view, copy, target)
  const node = target ?? 'NODE'
  const needsNode = target === undefined
  const options = { '--from': hasOtherCopies(view, copy) && nodeArgument(view, copy), '--replace': replace }
  return { goal: 'move the data', command: argv('skep volume move', copy.source, node, options), needsNode }
}

function suggestManualCopy(view: View, copy: Copy, target?: string): DataRemedy {
  const node = target ?? 'NODE'
  return {
    goal: `switch to ${node}, after you have copied the files there`,
    command: useCommand(view, copy, node),
    needsNode: target === undefined,
  }
}

export function useCommand(view: View, copy: Copy, node: string): Argv {
  return argv('skep volume use', copy.source, node, { '--from': hasOtherCopies(view, copy) && copy.nodeId })
}

export function suggestRestore(view: View, copy: Copy): readonly DataRemedy[] {
  const goal = describeRestoreRemedy(view, copy)
  return goal === undefined
    ? []
    : [{ goal, kind: 'restore', command: argv('skep volume restore', copy.source) }]
}

/** Returns the remedy for a lost mirror. Empty for any other copy. */
function suggestRebuild(view: View, copy: Copy): readonly DataRemedy[] {
  if (!isRebuildable(view, copy)) return []
  return [{ goal: 'copy the primary to another node', command: forgetCommand(view, copy) }]
}

function suggestRestoreOrForget(view: View, copy: Copy): readonly DataRemedy[] {
  if (isRebuildable(view, copy)) return suggestRebuild(view, copy)
  return [
    ...suggestRestore(view, copy),
    { goal: 'start without the data', command: forgetCommand(view, copy) },
  ]
}

function forgetCommand(view: View, copy: Copy): Argv {
  const node = hasOtherCopies(view, copy) && nodeArgument(view, copy)
  return argv('skep volume forget', copy.source, { '--node': node })
}

/** A mirror cannot share the node of its origin. */
const hasNowhereToMove = (view: View, copy: Copy): boolean =>
  isMirror(view, copy) && view.nodes.unsorted().filter(({ witness }) => !witness).length < 3

/** Whether replicas use several copies of the volume, so that a command must say which one it means. */
function hasOtherCopies(view: View, copy: Copy): boolean {
  return view.localVolumes.by('volume', volumeKey(copy)).filter(({ users }) => users.length > 0).length > 1
}
