import { clusterOf, type ClusterView } from './cluster-of.js'
import { clusterError } from './errors.js'
import type { Node, TableName } from './objects.js'

/**
 * The cluster version defines what the Raft log and the messages between nodes may contain. The leader raises it once
 * all managers support a higher one, and never lowers it. An upgraded node does not use its new features until the
 * cluster version allows them. See "Versions" in ARCHITECTURE.md.
 * Behaviour: etcd's cluster version; Nomad's ServersMeetMinimumVersion.
 */

/** The highest cluster version that this build supports. */
export const latestClusterVersion: number = 4

/** The version assumed for nodes, swarms and requests that do not state one. */
const firstClusterVersion = 1

/** The features added after cluster version 1. `title` names the feature in the error "… needs cluster version 2". */
export const features = {
  socketMounts: { since: 2, title: 'mounting the Docker socket' },
  localData: { since: 2, title: 'keeping tasks with their volumes' },
  usage: { since: 4, title: 'reporting the use of CPU and memory' },
  volumeMoves: { since: 2, title: 'managing the volumes of other nodes' },
  intermediateRoot: { since: 3, title: 'an intermediate CA as the root' },
  localImages: { since: 3, title: 'running an image without a registry' },
  portAddresses: { since: 3, title: 'publishing single ports at an address' },
  shippedFiles: { since: 3, title: 'shipping the files of a project' },
  discovery: { since: 4, title: 'a socket for discovery' },
  updateDeadline: { since: 4, title: 'a deadline for updates' },
  cron: { since: 4, title: 'running a job on a schedule' },
  clusterVolumes: { since: 4, title: 'a cluster volume' },
} as const satisfies Readonly<Record<string, { since: number; title: string }>>

export type Feature = keyof typeof features

/**
 * The store tables added after cluster version 1, with the feature that each requires. Transactions cannot write to
 * such a table until the cluster version supports its feature.
 */
export const tableFeatures: Readonly<Partial<Record<TableName, Feature>>> = {
  localVolumes: 'localData',
  volumeMoves: 'volumeMoves',
  localImages: 'localImages',
}

/** The service, container and swarm labels added after cluster version 1, with the feature that each requires. */
export const labelFeatures: ReadonlyMap<string, Feature> = new Map([
  ['skep.api', 'discovery'],
  ['skep.files', 'shippedFiles'],
  ['skep.sticky', 'localData'],
  ['skep.volume-copies', 'localData'],
  ['skep.image', 'localImages'],
  ['skep.update.deadline', 'updateDeadline'],
  ['skep.cron', 'cron'],
])

/** The part of a store's view that feature checks need. */
export interface VersionView extends ClusterView {
  readonly nodes: { list(): readonly Node[] }
}

/** Returns the current cluster version. A swarm that does not exist yet will start with the latest one. */
export function clusterVersion(view: ClusterView): number {
  const cluster = clusterOf(view)
  return cluster === undefined ? latestClusterVersion : (cluster.clusterVersion ?? firstClusterVersion)
}

/** The highest cluster version that the node supported when it last opened a session. */
export function nodeVersion({ build }: Pick<Node, 'build'>): number {
  return build?.clusterVersion ?? firstClusterVersion
}

export function hasFeature(view: ClusterView, feature: Feature): boolean {
  return clusterVersion(view) >= features[feature].since
}

export function nodeHasFeature(node: Pick<Node, 'build'>, feature: Feature): boolean {
  return nodeVersion(node) >= features[feature].since
}

/**
 * Whether the node applies the Raft log, or will once its promotion completes. False for a witness, which only votes
 * and so does not limit the cluster version.
 */
export function appliesLog({ role, spec, witness }: Node): boolean {
  return (role === 'manager' || spec.Role === 'manager') && witness !== true
}

/**
 * Checks that the cluster version is high enough for the feature.
 * @throws {SwarmError} FailedPrecondition if it is not. The message lists the managers to upgrade.
 */
export function requireFeature(view: VersionView, feature: Feature): void {
  if (hasFeature(view, feature)) return
  const outdated = view.nodes.list().filter((node) => appliesLog(node) && !nodeHasFeature(node, feature))
  throw featureRefusal(feature, outdated)
}

/**
 * Checks that the node's skepd supports the feature.
 * @throws {SwarmError} FailedPrecondition if it does not. The message names the node.
 */
export function requireNodeFeature(node: Node, feature: Feature): void {
  if (!nodeHasFeature(node, feature)) throw featureRefusal(feature, [node])
}

/**
 * Rejects a new manager that is too old to apply the log.
 * @param name how the error refers to the node, such as `this node`.
 * @throws {SwarmError} FailedPrecondition.
 */
export function requireManagerVersion(
  view: ClusterView,
  name: string,
  supported = firstClusterVersion,
): void {
  const needed = clusterVersion(view)
  if (supported >= needed) return
  throw clusterError(
    'FailedPrecondition',
    `${name} cannot become a manager: the swarm has cluster version ${needed}, but the node supports only ${supported}. Upgrade its skepd first`,
  )
}

/** Builds the FailedPrecondition error that tells the user to upgrade the `outdated` nodes to use this feature. */
function featureRefusal(feature: Feature, outdated: readonly Node[]): Error {
  const { since, title } = features[feature]
  const names = outdated.map(
    ({ id, description, status }) =>
      `${description?.Hostname ?? id}${status.state === 'down' ? ' (down)' : ''}`,
  )
  const wayOut =
    names.length === 0
      ? 'the swarm is switching to it, try again'
      : `upgrade skepd on ${names.sort().join(', ')}`
  return clusterError('FailedPrecondition', `${title} needs cluster version ${since}: ${wayOut}`)
}
