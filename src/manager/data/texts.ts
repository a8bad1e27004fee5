import { secondOf } from '../../model/data-check.js'
import { volumeKey, type VolumeName } from '../../model/local-volumes.js'
import { hostnameOf, type LocalVolume, type Node, type Service } from '../../model/objects.js'
import { copyOn, hostnameOfCopy } from './copies.js'
import type { View } from '../../store/schema.js'
import { locationText } from './homes.js'

/**
 * The reasons why a task waits for its data. Commands stand in single quotes, and the first way out keeps the data.
 * `skep status` turns them into its advice.
 */

/**
 * Explains why a volume's node cannot be used: `volume db_data is on node-2, which is down: …`.
 * @param objections returns why the filters reject the node.
 */
export function unusableText(view: View, copy: LocalVolume, objections: () => readonly string[]): string {
  const location = locationText(view, copy)
  const forget = forgetText(view, copy)
  const node = view.nodes.get(copy.nodeId)
  const namesake = node === undefined || node.status.state === 'down' ? namesakeOf(view, copy) : undefined
  if (namesake !== undefined)
    return `${location}, which is gone, but another node has its name: if that is the same host, run ${useCommand(view, copy, namesake.id)}`
  if (node === undefined)
    return `${location}, which was removed from the swarm: join that host again, or ${forget}`
  if (node.status.state === 'down') return `${location}, which is down: bring the node back, or ${forget}`
  const leave = relocateText(view, copy, 'NODE')
  const { Availability = 'active' } = node.spec
  if (Availability === 'active')
    return `${location}, which cannot run the task (${objections().join('; ')}): change the service or the node, or ${leave}`
  const activate = `run 'docker node update --availability active ${nodeName(view, node)}'`
  return `${location}, which is ${Availability === 'drain' ? 'drained' : 'paused'}: ${activate}, or ${leave}`
}

/** Explains that a task's volumes are on two nodes. */
export function apartText(view: View, a: LocalVolume, b: LocalVolume): string {
  const isGone = ({ nodeId }: LocalVolume) => (view.nodes.get(nodeId)?.status.state ?? 'down') === 'down'
  const gone = [a, b].find(isGone)
  if (gone !== undefined) return unusableText(view, gone, () => [])
  // Skep can move only named volumes. Among equals, the copy that the user has just chosen stays.
  const keepsB = a.type === b.type ? b.version > a.version : b.type === 'bind'
  const [stays, moves] = keepsB ? [b, a] : [a, b]
  const target = hostnameOfCopy(view, stays)
  const apart = `${locationText(view, stays)}, but ${locationText(view, moves)}`
  const oldSinceMs = copyOn(view, moves, stays.nodeId)?.oldSinceMs
  if (oldSinceMs === undefined) return `${apart}: ${relocateText(view, moves, target)}`
  const use = `run ${useCommand(view, moves, target)} to take the old copy there, from ${secondOf(oldSinceMs)}`
  return `${apart}: ${use}, or ${relocateText(view, moves, target, ' --replace')}`
}

/** Explains that several nodes have data that no task has used yet. */
export function ambiguousText(volume: VolumeName, hostnames: readonly string[]): string {
  return `${volumeKey(volume)} has files on ${hostnames.toSorted().join(', ')}, and Skep cannot know which are the right ones: run 'skep volume use ${volume.source} NODE'`
}

/** Explains that nodes which may have a volume did not answer. */
export function unsearchedText(volume: VolumeName, nodes: readonly Node[]): string {
  const names = nodes.map(hostnameOf).toSorted()
  return `${volumeKey(volume)} may exist on ${names.join(', ')}, which does not answer: repair the node, or drain it if it has no such data`
}

/** Explains that a restored swarm has not found the newest files of a copy. */
export function unconfirmedText(view: View, copy: LocalVolume): string {
  const hostname = hostnameOfCopy(view, copy)
  const { newerOn } = copy
  if (newerOn !== undefined)
    return `${locationText(view, copy)}, but the restored swarm has found newer files on ${newerOn}: run ${useCommand(view, copy, newerOn)}, or run ${useCommand(view, copy, hostname)}`
  return `${volumeKey(copy)} was on ${hostname} before the swarm was restored, and no node has shown it since: bring its node or its files back, or ${forgetText(view, copy)}`
}

/** Explains that another service runs the same program on the same data. */
export function twinText(volume: VolumeName, { spec: { Name = '' } }: Service): string {
  return `service ${Name} runs the same program on ${volumeKey(volume)}: run 'docker service scale ${Name}=0'`
}

/**
 * Finds a ready node with the same hostname as the node that held the volume. It may be the same host after rejoining
 * the swarm, but only the user can tell.
 */
function namesakeOf(view: View, copy: LocalVolume): Node | undefined {
  const named = view.nodes.by('name', hostnameOfCopy(view, copy).toLowerCase())
  return named.find(({ status }) => status.state === 'ready')
}

function relocateText(view: View, copy: LocalVolume, target: string, flags = ''): string {
  const from = nodeFlag(view, copy, '--from')
  return copy.type === 'volume'
    ? `run 'skep volume move ${copy.source} ${target}${from}${flags}'`
    : `copy the files to ${target}, and then run ${useCommand(view, copy, target)}`
}

function useCommand(view: View, copy: LocalVolume, target: string): string {
  const from = usedCopies(view, copy) > 1 ? ` --from ${copy.nodeId}` : ''
  return `'skep volume use ${copy.source} ${target}${from}'`
}

function forgetText(view: View, copy: LocalVolume): string {
  const restore = view.backups.list().some(({ volumes }) => volumes.includes(copy.source))
    ? `run 'skep volume restore ${copy.source}', or `
    : ''
  return `${restore}run 'skep volume forget ${copy.source}${nodeFlag(view, copy, '--node')}' to start without the data`
}

/** Returns the option that picks a copy in a command, such as ` --from node-2`, if replicas use several. */
function nodeFlag(view: View, copy: LocalVolume, flag: string): string {
  return usedCopies(view, copy) > 1 ? ` ${flag} ${hostnameOfCopy(view, copy)}` : ''
}

function usedCopies(view: View, volume: VolumeName): number {
  return view.localVolumes.by('volume', volumeKey(volume)).filter(({ users }) => users.length > 0).length
}

/** The node's hostname, or its ID if another node has the same hostname. */
function nodeName(view: View, { id, description }: Node): string {
  const name = description?.Hostname ?? ''
  return view.nodes.countBy('name', name.toLowerCase()) === 1 ? name : id
}
