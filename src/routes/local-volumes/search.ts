import { withDeadline } from '../../env/deadline.js'
import { errorText } from '../../model/errors.js'
import { declaredDataMounts, isTemplate, volumeKey } from '../../model/local-volumes.js'
import type { Node } from '../../model/objects.js'
import { placementOf } from '../../model/placement.js'
import type { ServiceSpec } from '../../model/spec/index.js'
import { copiesOf } from '../../store/local-volumes.js'
import type { View } from '../../store/schema.js'
import { invoke } from '../../wire/transfer/calls.js'
import { volumeCalls } from '../../wire/transfer/volume-calls.js'
import type { RouteContext } from '../context.js'
import { inTurns } from '../in-turns.js'

const nodeTimeoutMs = 10_000
const nodesAtOnce = 100

export interface VolumeSearch {
  /** The volumes that were found on exactly one node, provided that this node is not paused or drained. */
  readonly found: readonly { readonly name: string; readonly nodeId: string }[]
  /** Messages to show in the deployment plan. */
  readonly notes: readonly string[]
}

/**
 * Asks the nodes whether a stack's volumes already exist, for example from an earlier `docker compose up`. Covers only
 * volumes that no task has used yet.
 */
export async function searchVolumes(
  context: RouteContext,
  view: View,
  services: readonly ServiceSpec[],
): Promise<VolumeSearch> {
  const names = unknownVolumes(view, services)
  const nodes = names.length === 0 ? [] : view.nodes.list().filter(({ witness }) => witness !== true)
  const responses = await Promise.all(inTurns(nodes, nodesAtOnce, (node) => findOn(context, node, names)))
  const found = []
  const notes = []
  for (const name of names) {
    const holders = nodes.filter((_, at) => responses[at]?.includes(name) === true)
    const [node, ...others] = holders
    if (node === undefined) continue
    const exists = `volume ${name} already exists on ${hostnames(holders)}`
    if (others.length === 0 && (node.spec.Availability ?? 'active') === 'active') {
      found.push({ name, nodeId: node.id })
      notes.push(`${exists}: its services start there`)
    } else notes.push(`${exists}, but its services may start elsewhere: constrain them to the right node`)
  }
  const silent = nodes.filter((_, at) => responses[at] === undefined)
  if (silent.length > 0) notes.push(`cannot look for existing volumes on ${hostnames(silent)}`)
  return { found, notes }
}

/**
 * Returns the names of the volumes to search for: those that the store has no record of and that no task mounts yet.
 * Skips services that keep a separate copy of their volumes on each node.
 */
function unknownVolumes(view: View, services: readonly ServiceSpec[]): string[] {
  const mounts = services
    .filter(({ Labels }) => placementOf(Labels).volumeCopies === 'one')
    .flatMap(({ TaskTemplate }) => declaredDataMounts(TaskTemplate))
    .filter((mount) => mount.type === 'volume' && !isTemplate(mount))
    .filter(
      (mount) => copiesOf(view, mount).length + view.tasks.countBy('localVolume', volumeKey(mount)) === 0,
    )
  return [...new Set(mounts.map(({ source }) => source))]
}

/** @returns those of `names` that exist on the node, or undefined if the node cannot be queried. */
async function findOn(
  { env, backend }: RouteContext,
  node: Node,
  names: string[],
): Promise<readonly string[] | undefined> {
  if (node.status.state !== 'ready') return undefined
  const peer = { name: node.id, openTunnel: () => backend.swarm.connectToEngine(node.id, 'skep deploy') }
  try {
    return await withDeadline(env, nodeTimeoutMs, (signal) =>
      invoke({ peer, call: volumeCalls.find, args: names }, signal),
    )
  } catch (error) {
    env.log.warn({ node: node.id, err: errorText(error) }, 'cannot look for existing volumes')
    return undefined
  }
}

function hostnames(nodes: readonly Node[]): string {
  return nodes
    .map(({ id, description }) => description?.Hostname || id)
    .toSorted()
    .join(', ')
}
