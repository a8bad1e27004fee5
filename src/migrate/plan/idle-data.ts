// Docker deletes the tasks of a service that is scaled to zero, so only the hosts' disks show where its data is.
import { listSpecMounts, isTemplate, volumeKey, type VolumeName } from '../../model/volumes/local-volumes.js'
import { listDataMounts } from '../../model/volumes/mount-kinds.js'
import { argv, inline } from '../../model/text/shell.js'
import type { Inventories } from '../protocol.js'
import { getHostname, type SwarmObjects } from '../swarm-objects.js'
import { declaredSpec } from './placements.js'

/** A volume or path of a replicated service of which no task has had a container. */
export interface IdleData {
  readonly service: string
  readonly volume: VolumeName
  /** The nodes that have the volume, or files at the path. */
  readonly nodeIds: readonly string[]
}

/** Leaves out templates, and a named volume that a task of another service has used. */
export function idleData(objects: SwarmObjects, inventories: Inventories): readonly IdleData[] {
  const started = objects.tasks.filter(({ Status }) => Status.ContainerStatus?.ContainerID)
  const startedIds = new Set(started.map(({ ServiceID }) => ServiceID))
  const usedKeys = new Set(
    started.flatMap(({ Spec }) => listSpecMounts({ TaskTemplate: Spec })).map(volumeKey),
  )
  const listNodesWithData = ({ type, source }: VolumeName) =>
    [...inventories]
      .filter(([, { paths, volumes }]) => (type === 'bind' ? paths : volumes).includes(source))
      .map(([nodeId]) => nodeId)
  return objects.services
    .filter(({ ID, Spec }) => Spec.Mode?.Replicated !== undefined && !startedIds.has(ID))
    .map((service) => declaredSpec(service, inventories))
    .flatMap((spec) =>
      listDataMounts(spec)
        .filter(
          (volume) => !isTemplate(volume) && (volume.type === 'bind' || !usedKeys.has(volumeKey(volume))),
        )
        .map((volume) => ({ service: spec.Name ?? '', volume, nodeIds: listNodesWithData(volume) })),
    )
}

/** Says for the report where the data of each idle service is, or that nobody can know. */
export function idleDataTexts(objects: SwarmObjects, inventories: Inventories): readonly string[] {
  return idleData(objects, inventories).flatMap(({ service, volume, nodeIds }) => {
    const names = objects.nodes.filter(({ ID }) => nodeIds.includes(ID)).map(getHostname)
    if (names.length === 0) return []
    const found = `${service} runs no task, and its ${volumeKey(volume)} is on ${names.sort().join(', ')}`
    return names.length === 1
      ? `${found}. Its first replica will start there`
      : `${found}. Nothing shows which copy is right. Before you scale it up, run ${inline(argv('skep volume use', volume.source, 'NODE'))}`
  })
}
