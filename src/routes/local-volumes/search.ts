import { groupBy } from '../../env/group-by.js'
import { copiesNeededBy, twinsOf } from '../../manager/scheduler/data-homes.js'
import { askNodes, findingOf, type Answer } from '../../manager/scheduler/local-data/search.js'
import { ambiguousText, twinText, unsearchedText } from '../../manager/scheduler/local-data/texts.js'
import { nodeMatches, tryParseConstraints } from '../../model/constraint.js'
import { mayHaveData, mismatchText, writerText } from '../../model/data-check.js'
import { wrongState } from '../../model/errors.js'
import {
  declaredDataMounts,
  isCurrent,
  isTemplate,
  volumeKey,
  type DataMount,
  type VolumeName,
} from '../../model/local-volumes.js'
import { hostnameOf, type Node } from '../../model/objects.js'
import { placementOf } from '../../model/placement.js'
import { isJob } from '../../model/service-mode.js'
import type { ServiceSpec } from '../../model/spec/index.js'
import { isDesired, isRunning } from '../../model/task-predicates.js'
import { copiesOf, copyOn, isUnknown, tasksUsing } from '../../manager/policy/local-volumes.js'
import type { View } from '../../store/schema.js'
import { stickinessOfService } from '../../manager/policy/stickiness.js'
import type { InspectData } from '../../wire/calls/inspect-data.js'

/** A service that mounts a volume or path. */
interface Use {
  readonly spec: ServiceSpec
  readonly mount: DataMount
}

/**
 * Asks the nodes about a stack's data before it is deployed. The scheduler and the nodes enforce the data rule for every
 * task anyway. This check refuses early what would stop the old tasks and then hold up the new ones.
 * @returns notes for the plan.
 * @throws {SwarmError} FailedPrecondition, with a line for each obstacle and its way out.
 */
export async function checkStackData(
  view: View,
  services: readonly ServiceSpec[],
  inspect: InspectData,
): Promise<readonly string[]> {
  const uses = services
    .filter((spec) => stickinessOfService(view, spec) !== 'off')
    .flatMap((spec) => declaredDataMounts(spec.TaskTemplate).map((mount) => ({ spec, mount })))
    .filter(({ mount }) => !isTemplate(mount))
  const volumes = [...groupBy(uses, ({ mount }) => volumeKey(mount)).values()].flatMap((users) =>
    users[0] === undefined ? [] : { volume: users[0].mount, users, nodes: nodesToAsk(view, users[0].mount) },
  )
  const answers = await askNodes(inspect, volumes)
  const verdicts = volumes.map(({ volume, users }) => {
    const given = answers.get(volumeKey(volume)) ?? []
    const verdict = (isUnknown(view, volume) ? judgeUnknown : judgeKnown)(view, volume, users, given)
    // A user who repairs the data must be able to deploy its services without replicas.
    return users.every(({ spec }) => spec.Mode?.Replicated?.Replicas === 0)
      ? { ...verdict, refusals: [] }
      : verdict
  })
  const refusals = verdicts.flatMap((verdict) => verdict.refusals)
  if (refusals.length > 0) throw wrongState(refusals.join('\n'))
  return verdicts.flatMap(({ notes }) => notes)
}

function nodesToAsk(view: View, volume: VolumeName): readonly Node[] {
  if (isUnknown(view, volume)) return view.nodes.list().filter(({ witness }) => witness !== true)
  return copiesOf(view, volume).flatMap(
    (copy) => (isCurrent(copy) && !copy.isFound && view.nodes.get(copy.nodeId)) || [],
  )
}

interface Verdict {
  readonly refusals: readonly string[]
  readonly notes: readonly string[]
}

/** Judges a volume that tasks have used before. */
function judgeKnown(
  view: View,
  volume: VolumeName,
  users: readonly Use[],
  answers: readonly Answer[],
): Verdict {
  const mismatches = answers.flatMap(({ node, facts }) => {
    const { stamp, hold } = copyOn(view, volume, node.id) ?? {}
    // The record of a running task may be newer than the answer.
    const isInUse = tasksUsing(view, volume, node.id).some(isRunning)
    if (facts === undefined || stamp === undefined || hold !== undefined || isInUse) return []
    const expected = {
      stamp,
      ...(!users.some((use) => isRequired(view, use)) && { mayBeReplaced: true as const }),
      ...(users.every(({ spec }) => isJob(spec)) && { mayBeEmptied: true as const }),
    }
    return mismatchText(volume, hostnameOf(node), facts, expected) ?? []
  })
  const twins = users
    .flatMap(({ spec }) => twinsOf(view, spec, volume))
    .filter(({ id }) => view.tasks.by('service', id).some(isDesired))
  return {
    refusals: [
      ...writers(volume, users, answers),
      ...mismatches,
      ...twins.map((twin) => twinText(volume, twin)),
    ],
    notes: [],
  }
}

/** Judges a volume that no task has used yet, but that may exist, for example from `docker compose up`. */
function judgeUnknown(
  view: View,
  volume: VolumeName,
  users: readonly Use[],
  all: readonly Answer[],
): Verdict {
  const isOneCopy = ({ spec }: Use) => placementOf(spec.Labels).volumeCopies === 'one'
  const suits = ({ spec }: Use, node: Node) =>
    nodeMatches(tryParseConstraints(spec.TaskTemplate?.Placement?.Constraints) ?? [], node)
  const answers = all.filter(
    ({ node }) =>
      users.some((use) => suits(use, node)) && users.filter(isOneCopy).every((use) => suits(use, node)),
  )
  const { holders, unsearched } = findingOf(answers)
  const hostnames = holders.filter(({ facts }) => mayHaveData(facts)).map(({ node }) => hostnameOf(node))
  const excluded = all
    .filter((answer) => !answers.includes(answer) && answer.facts?.isLocal && mayHaveData(answer.facts))
    .map(({ node }) => hostnameOf(node))
  const mustKnow = users.filter(
    (use) => isRequired(view, use) && (volume.type === 'volume' || isOneCopy(use)),
  )
  // A service that already has other data stays on its node, whatever the search finds.
  const isPlaced = users.some(({ spec }) => view.localVolumes.countBy('user', `${spec.Name}.1`) > 0)
  const isStrict = mustKnow.length > 0 && !isPlaced
  const isAmbiguous = mustKnow.every(({ spec }) => hostnames.length > copiesNeededBy(spec))
  const exists = (names: readonly string[]) =>
    `${volumeKey(volume)} already exists on ${names.toSorted().join(', ')}`
  return {
    refusals: [
      ...writers(volume, users, answers),
      ...(isStrict && unsearched.length > 0 ? [unsearchedText(volume, unsearched)] : []),
      ...(isStrict && isAmbiguous ? [ambiguousText(volume, hostnames)] : []),
    ],
    notes: [
      ...(hostnames.length > 0
        ? [isPlaced ? exists(hostnames) : `${exists(hostnames)}: its services start there`]
        : []),
      ...(excluded.length > 0
        ? [`${exists(excluded)}, but the constraints keep its services away from that data`]
        : []),
    ],
  }
}

function writers(volume: VolumeName, users: readonly Use[], answers: readonly Answer[]): readonly string[] {
  const writes = ({ spec, mount }: Use) =>
    spec.TaskTemplate?.ContainerSpec?.Mounts?.[mount.index]?.ReadOnly !== true
  if (!users.some(writes)) return []
  return answers.flatMap(({ node, facts }) =>
    facts?.writer === undefined ? [] : writerText(volume, hostnameOf(node), facts.writer),
  )
}

function isRequired(view: View, { spec }: Use): boolean {
  return stickinessOfService(view, spec) === 'require'
}
