// Chooses the backups and the nodes for a stack copy. It asks the backup target and the nodes, and changes nothing.
import { newId } from '../../../env/id.js'
import type { WriteArgs } from '../../../manager/control/interface.js'
import type { ManagerContext } from '../../../manager/part.js'
import { isNamedAfter } from '../../../model/access/access.js'
import type { BackupSet } from '../../../model/backups/backup-sets.js'
import { errorText, SwarmError, wrongState } from '../../../model/errors.js'
import { acceptsTasks } from '../../../model/nodes/node-absence.js'
import { getHostname, type Node, type StackCopyRestore } from '../../../model/objects.js'
import { nodeMatches, parseStoredConstraints } from '../../../model/placement/constraint.js'
import { hasPlatform } from '../../../model/placement/platform.js'
import { errorWithRemedies, option } from '../../../model/problems/remedies.js'
import type { ServiceSpec } from '../../../model/spec/index.js'
import { getStackName } from '../../../model/stacks/stack.js'
import { formatTime } from '../../../model/text/time.js'
import { formatBytes } from '../../../model/text/units.js'
import { isChosen } from '../../../model/volumes/local-volumes.js'
import type { View } from '../../../store/store.js'
import { volumeCalls } from '../../../wire/calls/volume-calls.js'
import { matchVolumes, type MatchedRestore } from './match-volumes.js'
import { checkStackCopy } from './writes.js'
import { sumBytes } from './figures.js'
import type { findBackupSet } from '../../backups/manager/find-set.js'

export type PlanContext = Pick<ManagerContext, 'env' | 'view' | 'nodeId' | 'getCallee' | 'parts'> & {
  readonly findBackupSet: typeof findBackupSet
}

export interface CopyRequest extends Omit<WriteArgs<'createStackCopy'>, 'restores'> {
  /** The services that will run on the data. */
  readonly services: readonly ServiceSpec[]
  /** The time of the newest backup that may be used, or Infinity. Absent for an empty copy. */
  readonly untilMs?: number
  /** For a deployer: whether the user may read a volume or host path. */
  readonly mayRead?: (name: string) => boolean
}

/** @throws {SwarmError} if the name is in use, the original has no backup, or no node has room for the data. */
export async function planStackCopy(
  planner: PlanContext,
  { services, untilMs, mayRead, ...args }: CopyRequest,
): Promise<{ readonly args: WriteArgs<'createStackCopy'>; readonly warnings: readonly string[] }> {
  const { view } = planner
  const { name, original } = args
  checkStackCopy(view, args, mayRead !== undefined)
  const former = view.stackCopies.get(name)
  if (former === undefined || former.state === 'removed') await mustHaveNoVolumes(planner, name)
  if (untilMs === undefined) return { args: { ...args, restores: [] }, warnings: [] }

  const set = await findSet(planner, original, untilMs, mayRead)
  const known = [
    ...view.services.by('stack', original),
    ...view.removedServices.list().filter((service) => getStackName(service) === original),
  ]
  const { restores, warnings } = matchVolumes(
    set,
    { name: original, services: known.map(({ spec }) => spec) },
    { name, services },
  )
  if (restores.length === 0) {
    const until = untilMs === Infinity ? '' : ` until ${formatTime(untilMs)}`
    throw errorWithRemedies(
      'NotFound',
    )`stack ${original} has no backup${until} for any volume of ${name}: see 'skep backup ls', or add ${option('empty')}`
  }
  return {
    args: { ...args, restores: await placeRestores(planner, args, restores) },
    warnings: [...set.warnings, ...warnings],
  }
}

async function findSet(
  planner: PlanContext,
  original: string,
  untilMs: number,
  mayRead: CopyRequest['mayRead'],
): Promise<BackupSet> {
  const { findBackupSet } = planner
  if (mayRead === undefined) return findBackupSet(planner, original, untilMs)
  const set = await findBackupSet(planner, original, untilMs).catch((cause: unknown) => {
    // The error may name the backup target, which only administrators see.
    const text = `cannot list the backups of stack ${original}: ask an administrator to run 'skep backup ls'`
    throw new SwarmError('FailedPrecondition', text, { cause })
  })
  const members = set.members.map((member) => ({
    ...member,
    volumes: member.volumes.filter(({ name }) => mayRead(name)),
  }))
  return { ...set, members }
}

/** A copy owns every volume with its prefix, so it would mount another project's, and delete them at its end. */
async function mustHaveNoVolumes({ view, getCallee }: PlanContext, name: string): Promise<void> {
  const nodes = view.nodes.list().filter(({ status, witness }) => status.state === 'ready' && !witness)
  await Promise.all(
    nodes.map(async (node) => {
      const volumes = await getCallee(node.id).call(volumeCalls.list, { paths: [], skipSizes: true })
      if (!volumes.some((volume) => isNamedAfter(name, volume.name))) return
      throw new SwarmError(
        'AlreadyExists',
        `${getHostname(node)} has volumes whose names start with ${name}_: choose another name for the copy, or delete them with 'skep volume rm'`,
      )
    }),
  )
}

/** Puts all data on one node, unless the constraints of the services allow none. */
async function placeRestores(
  planner: PlanContext,
  copy: Pick<CopyRequest, 'name' | 'original'>,
  restores: readonly MatchedRestore[],
): Promise<readonly StackCopyRestore[]> {
  const nodes = rankNodes(planner.view, copy)
  const listFitting = (group: readonly MatchedRestore[]) =>
    nodes.filter((node) => group.flatMap(({ services }) => services).every((spec) => mayRunOn(spec, node)))
  const groups = listFitting(restores).length > 0 ? [restores] : restores.map((restore) => [restore])
  // A refresh deletes the earlier files first.
  const earlier = planner.view.stackCopies.get(copy.name)
  const freed = earlier?.restoreMs === undefined ? [] : earlier.restores
  const pending = planner.view.stackCopies
    .list()
    .filter(({ id, state }) => id !== copy.name && (state === 'clearing' || state === 'restoring'))
    .flatMap((other) => other.restores)
  const placed: StackCopyRestore[] = []
  for (const group of groups) {
    const countBytes = ({ id }: Node) => {
      const sumOnNode = (list: readonly StackCopyRestore[]) =>
        sumBytes(list.filter(({ nodeId }) => nodeId === id))
      return Math.max(0, sumBytes(group) + sumOnNode([...pending, ...placed]) - sumOnNode(freed))
    }
    const { id: nodeId } = await findNodeWithRoom(
      planner,
      copy.name,
      listFitting(group),
      countBytes,
      sumBytes(group),
    )
    for (const { snapshot, sources } of group)
      placed.push({ moveId: newId(planner.env), nodeId, snapshot, sources })
  }
  return placed
}

function mayRunOn({ TaskTemplate: { Placement = {} } = {} }: ServiceSpec, node: Node): boolean {
  const { Platforms = [] } = Placement
  return (
    nodeMatches(parseStoredConstraints(Placement), node) &&
    (Platforms.length === 0 || hasPlatform(node, Platforms))
  )
}

/** Prefers the nodes without the original's data, so that the copy takes neither its disk nor its time. */
function rankNodes(view: View, { original }: Pick<CopyRequest, 'original'>): readonly Node[] {
  const data = view.localVolumes.unsorted().filter(isChosen)
  const listOnNode = ({ id }: Node) => data.filter(({ nodeId }) => nodeId === id)
  const hasOriginal = (node: Node) =>
    listOnNode(node).some(({ users }) => users.some((replica) => isNamedAfter(original, replica)))
  return view.nodes
    .list()
    .filter((node) => acceptsTasks(node) && !node.witness && node.diskPressure === undefined)
    .sort(
      (a, b) =>
        Number(hasOriginal(a)) - Number(hasOriginal(b)) || listOnNode(a).length - listOnNode(b).length,
    )
}

async function findNodeWithRoom(
  { env, getCallee }: PlanContext,
  name: string,
  nodes: readonly Node[],
  countBytes: (node: Node) => number,
  totalBytes: number,
): Promise<Node> {
  const reasons: string[] = []
  for (const node of nodes) {
    const size = { bytes: countBytes(node), inodes: 0 }
    const args = { moveId: newId(env), name: `${name}_`, labels: {}, replace: true, size, isDryRun: true }
    try {
      await getCallee(node.id).call(volumeCalls.checkTarget, args)
      return node
    } catch (error) {
      reasons.push(`${getHostname(node)}: ${errorText(error)}`)
    }
  }
  const why = reasons.join('; ') || "no active node with free space meets the services' constraints"
  throw wrongState(
    `no node can take the ${formatBytes(totalBytes)} of stack ${name} (${why}): free some space, or add a node`,
  )
}
