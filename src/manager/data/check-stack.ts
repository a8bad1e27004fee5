import { groupBy } from '../../env/group-by.js'
import { listDataMounts, scratchLabel } from '../../model/volumes/mount-kinds.js'
import type { DataNode } from '../../model/volumes/service-data.js'
import { copiesNeededBy, isNewTo, findDuplicateServices, wantsOneCopy } from './locations.js'
import { askNodes, summarizeSearch, type SearchResponse } from './search.js'
import { waitText } from './waits.js'
import { parseStoredConstraints, nodeMatches } from '../../model/placement/constraint.js'
import { mayHaveData, mismatchText, writerText } from '../../model/volumes/data-check.js'
import { wrongState } from '../../model/errors.js'
import {
  isChosen,
  isTemplate,
  readsPath,
  volumeKey,
  type LocalMount,
  type VolumeName,
} from '../../model/volumes/local-volumes.js'
import { getHostname, type Node } from '../../model/objects.js'
import type { ServiceSpec } from '../../model/spec/index.js'
import { isDesired, isRunning } from '../../model/tasks/task-predicates.js'
import {
  listCopies,
  findCopy,
  isAbandoned,
  isUnknown,
  serviceOfReplica,
  tasksUsing,
  wasPruned,
} from './copies.js'
import type { View } from '../../store/schema.js'
import type { InspectData } from '../../wire/calls/inspect-data.js'

/** A data mount of a stack's service. */
interface Use {
  readonly spec: ServiceSpec
  readonly mount: LocalMount
  /** Whether the service has never used this data. */
  readonly isFirstStart: boolean
  /** The node that the deployment has chosen for new data. */
  readonly dataNodeId: string | undefined
}

interface Verdict {
  readonly refusals: readonly string[]
  readonly notes: readonly string[]
}

/**
 * Asks the nodes about a stack's data before it is deployed. The scheduler and the nodes enforce the data rule for every
 * task anyway. This check refuses early what would stop the old tasks and then hold up the new ones.
 * @returns notes for the plan.
 * @throws {SwarmError} FailedPrecondition, with a line for each obstacle and its remedy.
 */
export async function checkStackData(
  view: View,
  services: readonly ServiceSpec[],
  dataNodes: readonly DataNode[],
  inspect: InspectData,
): Promise<readonly string[]> {
  const uses = services.flatMap((spec) =>
    listDataMounts(spec)
      .filter((mount) => !isTemplate(mount) && !readsPath(mount))
      .map((mount): Use => ({
        spec,
        mount,
        isFirstStart: isNewTo(serviceOfReplica(view, spec.Name ?? '')?.id, listCopies(view, mount)),
        dataNodeId: dataNodes.find(
          ({ serviceName, target }) => serviceName === spec.Name && target === mount.target,
        )?.nodeId,
      })),
  )
  const volumes = [...groupBy(uses, ({ mount }) => volumeKey(mount)).values()].flatMap((group) =>
    group[0] === undefined ? [] : { volume: group[0].mount, group, nodes: nodesToAsk(view, group[0].mount) },
  )
  const responses = await askNodes(inspect, volumes)
  const verdicts = volumes.map(({ volume, group }) => {
    const given = responses.get(volumeKey(volume)) ?? []
    const verdict = (isUnknown(view, volume) ? judgeUnknown : judgeKnown)(view, volume, group, given)
    // A user who repairs the data must be able to deploy its services without replicas.
    return group.every(({ spec }) => spec.Mode?.Replicated?.Replicas === 0)
      ? { ...verdict, refusals: [] }
      : verdict
  })
  const refusals = verdicts.flatMap((verdict) => verdict.refusals)
  if (refusals.length > 0) throw wrongState(refusals.join('\n'))
  return verdicts.flatMap(({ notes }) => notes)
}

function nodesToAsk(view: View, volume: VolumeName): readonly Node[] {
  if (isUnknown(view, volume)) return view.nodes.list().filter(({ witness }) => witness !== true)
  return listCopies(view, volume).flatMap((copy) => (isChosen(copy) && view.nodes.get(copy.nodeId)) || [])
}

/** Judges a volume that tasks have used before. */
function judgeKnown(
  view: View,
  volume: VolumeName,
  uses: readonly Use[],
  responses: readonly SearchResponse[],
): Verdict {
  const mismatches = responses.flatMap(({ node, facts }) => {
    const copy = findCopy(view, volume, node.id)
    if (copy && facts && isAbandoned(view, copy) && wasPruned(copy, facts)) return []
    const { marker, lock } = copy ?? {}
    // The record of a running task may be newer than the answer.
    const isInUse = tasksUsing(view, volume, node.id).some(isRunning)
    if (facts === undefined || marker === undefined || lock !== undefined || isInUse) return []
    return mismatchText(volume, getHostname(node), facts, { marker }) ?? []
  })
  const duplicates = uses
    .filter(({ isFirstStart }) => isFirstStart)
    .flatMap((use) =>
      findDuplicateServices(view, use.spec, volume)
        .filter(({ id }) => view.tasks.by('service', id).some(isDesired))
        .map((duplicate) =>
          orScratch(waitText(view, { kind: 'duplicate', volume, serviceName: duplicate.spec.Name }), use),
        ),
    )
  return { refusals: [...writers(uses, responses), ...mismatches, ...duplicates], notes: [] }
}

/** Judges a volume that no task has used yet, but that may exist, for example from `docker compose up`. */
function judgeUnknown(
  view: View,
  volume: VolumeName,
  uses: readonly Use[],
  all: readonly SearchResponse[],
): Verdict {
  const oneCopy = uses.filter(({ spec }) => wantsOneCopy(spec))
  const suits = ({ spec, dataNodeId }: Use, node: Node) =>
    (dataNodeId ?? node.id) === node.id &&
    nodeMatches(parseStoredConstraints(spec.TaskTemplate?.Placement), node)
  const responses = all.filter(
    ({ node }) => uses.some((use) => suits(use, node)) && oneCopy.every((use) => suits(use, node)),
  )
  const listNodesWithData = (some: readonly SearchResponse[]) =>
    summarizeSearch(view, volume, some).withData.flatMap(({ node, facts }) =>
      mayHaveData(facts) ? getHostname(node) : [],
    )
  const [hostnames, excluded] = [
    listNodesWithData(responses),
    listNodesWithData(all.filter((node) => !responses.includes(node))),
  ]
  const silent = responses.flatMap(({ node, facts }) => (facts === undefined ? getHostname(node) : []))
  const [mustKnow, ...others] = volume.type === 'volume' ? uses : oneCopy
  const inUse = responses.filter(({ node }) =>
    tasksUsing(view, volume, node.id).some(
      (task) =>
        isDesired(task) &&
        isRunning(task) &&
        uses.some(({ spec }) => spec.Name === task.serviceAnnotations.name),
    ),
  )
  // A service stays on its node, whatever the search finds, if it runs on these files as scratch or has other data.
  const isPlaced =
    inUse.length === 1 || uses.some(({ spec }) => view.localVolumes.countBy('replica', `${spec.Name}.1`) > 0)
  const isAmbiguous =
    mustKnow !== undefined &&
    !isPlaced &&
    [mustKnow, ...others].every(({ spec }) => hostnames.length > copiesNeededBy(spec))
  const note = (names: readonly string[], verb: string, rest: string) =>
    names.length === 0 ? [] : [`${volumeKey(volume)} ${verb} on ${names.toSorted().join(', ')}${rest}`]
  return {
    refusals: [
      ...writers(uses, responses),
      ...(isAmbiguous ? [orScratch(waitText(view, { kind: 'ambiguous', volume, hostnames }), mustKnow)] : []),
    ],
    notes: [
      ...note(hostnames, 'already exists', isPlaced ? '' : ': its services start there'),
      ...note(excluded, 'already exists', ', but its services must run elsewhere, without that data'),
      ...note(silent, 'may exist', ', which does not answer. Skep has never seen it in use there'),
    ],
  }
}

function writers(uses: readonly Use[], responses: readonly SearchResponse[]): readonly string[] {
  const use = uses.find(({ mount, isFirstStart }) => isFirstStart && !mount.isReadOnly)
  return responses.flatMap(({ node, facts }) =>
    use === undefined || facts?.writer === undefined
      ? []
      : orScratch(writerText(use.mount, getHostname(node), facts.writer), use),
  )
}

function orScratch(refusal: string, { spec, mount }: Use): string {
  const label = scratchLabel(spec, [mount])
  return label === undefined
    ? refusal
    : `${refusal}. If these files are not data, add ${label} to the deploy.labels of ${spec.Name}`
}
