// Finds out which host has the volumes of a service that is scaled to zero, so that Skep starts the service there when
// it is scaled up after the migration. Docker deletes the tasks of such a service, so only the hosts' disks show where
// its data is.
import { listSpecMounts, isTemplate, volumeKey, type VolumeName } from '../../model/volumes/local-volumes.js'
import { listDataMounts } from '../../model/volumes/mount-kinds.js'
import { argv, quoteCommand } from '../../model/text/shell.js'
import type { Inventories } from '../protocol.js'
import { getHostname, type SwarmObjects } from '../swarm-objects.js'
import { declareBindData } from './placements.js'

/** A volume or path of an idle service: a replicated service in which no task has had a container. */
export interface IdleData {
  readonly service: string
  readonly volume: VolumeName
  /** The nodes that have the volume, or files at the path. */
  readonly nodeIds: readonly string[]
}

/**
 * Finds the data of idle services on the hosts. Skips templates, and named volumes that other services' tasks have
 * used.
 */
export function findIdleData(objects: SwarmObjects, inventories: Inventories): readonly IdleData[] {
  const started = objects.tasks.filter(({ Status }) => Status.ContainerStatus?.ContainerID)
  const startedIds = new Set(started.map(({ ServiceID }) => ServiceID))
  const usedKeys = new Set(
    started.flatMap(({ Spec }) => listSpecMounts({ TaskTemplate: Spec })).map(volumeKey),
  )
  const listNodesWithData = ({ type, source }: VolumeName) =>
    [...inventories]
      .filter(([, { paths, volumes }]) => (type === 'bind' ? paths : volumes).includes(source))
      .map(([nodeId]) => nodeId)

  const idle: IdleData[] = []
  for (const service of objects.services) {
    if (service.Spec.Mode?.Replicated === undefined || startedIds.has(service.ID)) continue
    const spec = declareBindData(service, inventories)
    for (const volume of listDataMounts(spec)) {
      if (isTemplate(volume)) continue
      if (volume.type !== 'bind' && usedKeys.has(volumeKey(volume))) continue
      idle.push({ service: spec.Name ?? '', volume, nodeIds: listNodesWithData(volume) })
    }
  }
  return idle
}

/**
 * Returns a line for the report about each volume of an idle service. The line names the hosts that have the volume. If
 * there are several, it asks the user to choose one.
 */
export function describeIdleData(objects: SwarmObjects, inventories: Inventories): readonly string[] {
  const lines: string[] = []
  for (const { service, volume, nodeIds } of findIdleData(objects, inventories)) {
    const hostnames = objects.nodes.filter(({ ID }) => nodeIds.includes(ID)).map(getHostname)
    if (hostnames.length === 0) continue
    const location = `${service} runs no task, and its ${volumeKey(volume)} is on ${hostnames.sort().join(', ')}`
    if (hostnames.length === 1) {
      lines.push(`${location}. Its first replica will start there`)
    } else {
      const command = quoteCommand(argv('skep volume use', volume.source, 'NODE'))
      lines.push(`${location}. Nothing shows which copy is right. Before you scale it up, run ${command}`)
    }
  }
  return lines
}
