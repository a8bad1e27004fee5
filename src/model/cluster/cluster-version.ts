import { getCluster, type ClusterView } from './cluster-of.js'
import { clusterError } from '../errors.js'
import { labelDefinitions } from '../labels/index.js'
import { isOneWebhook } from '../labels/notify.js'
import type { Node, TableName } from '../objects.js'

/**
 * The cluster version defines what the Raft log and the messages between nodes may contain. The leader raises it once
 * all managers support a higher one, and never lowers it. An upgraded node does not use its new features until the
 * cluster version allows them. See "Versions" in ARCHITECTURE.md.
 * Behaviour: etcd's cluster version; Nomad's ServersMeetMinimumVersion.
 */

/** The highest cluster version that this build supports. */
export const latestClusterVersion: number = 4

/**
 * A feature that a cluster version has added. The swarm refuses its tables, writes and labels until the cluster version
 * has reached `since`.
 */
export interface FeatureGate {
  readonly since: number
  /** Names the feature in the error "… needs cluster version 2". */
  readonly title: string
  /** New tables of the store. */
  readonly tables?: readonly TableName[]
  /** New methods of `Control`. */
  readonly writes?: readonly string[]
  /** New labels. Do not list them by hand: they follow from `since` in the table of labels. */
  readonly labels?: readonly string[]
  /** True if an older node would run a task with one of these labels wrongly. */
  readonly needsWorker?: boolean
}

export const crashesFeature: FeatureGate = { since: 2, title: 'the list of crashes', tables: ['crashes'] }

/** Older managers refuse a stack with these fields, so `skep` asks for the cluster version first. */
export const variablesFeature: FeatureGate = { since: 3, title: 'the variables of a deployment' }
export const originsFeature: FeatureGate = { since: 4, title: 'the origins and references of variables' }
export const originalsFeature: FeatureGate = { since: 3, title: "mounting a project's own files" }
export const anonymousDataFeature: FeatureGate = { since: 3, title: 'data in anonymous volumes' }

/** Until then, the store writes `LocalVolume.state` in the fields that older managers read. */
export const copyStateFeature: FeatureGate = { since: 3, title: 'the state of a copy' }
/** Until then, the store writes `Task.replicaRole` in the field that older managers read, and copies have no role. */
export const replicaRolesFeature: FeatureGate = { since: 4, title: 'the role of a replica' }
export const tunnelPortFeature: FeatureGate = { since: 3, title: "the choice of the tunnel's port" }
/** An older node would give such a site a way out. */
export const enclosedSiteFeature: FeatureGate = { since: 3, title: 'a site with only internal networks' }
/** An older leader would ignore `dryRun`, and carry the write out. */
export const dryRunFeature: FeatureGate = {
  since: 3,
  title: 'this preview',
}
export const auditedActionFeature: FeatureGate = { since: 3, title: 'the list of stops and starts' }
export const stackCopyFeature: FeatureGate = {
  since: 3,
  title: 'a copy of a stack',
  tables: ['stackCopies'],
  writes: ['createStackCopy'],
}

/** An older node cannot fetch the value. */
export const secretDriverFeature: FeatureGate = { since: 4, title: 'a secret with a driver' }
export const rollbackAuthorFeature: FeatureGate = { since: 4, title: "the author of a service's rollback" }
export const emptyCopyFeature: FeatureGate = { since: 4, title: "a copy without its original's variables" }
export const removedCopyFeature: FeatureGate = { since: 4, title: 'the record of a removed copy' }
export const previewUserFeature: FeatureGate = { since: 4, title: 'a user for previews' }
/** Until then, each replica of a database with a standby has its own backup job. */
export const databaseRestoreFeature: FeatureGate = { since: 4, title: 'restoring a database with a standby' }

export const largeWriteFeature: FeatureGate = {
  since: 4,
  title: 'a write of this size',
  tables: ['writeParts'],
}

/** An older node cannot survey a volume. */
export const leftoversFeature: FeatureGate = { since: 4, title: 'the expiry of leftovers' }

export const operationsFeature: FeatureGate = {
  since: 4,
  title: 'this operation',
  tables: ['operations'],
  writes: ['cancelOperation', 'drainNode', 'restoreSet', 'restoreLostData'],
}

const storedVariablesFeature: FeatureGate = {
  since: 3,
  title: 'storing variables',
  tables: ['variables'],
  writes: ['changeVariables'],
}

/** The tables and writes added after the first release. */
export const features: readonly FeatureGate[] = [
  crashesFeature,
  storedVariablesFeature,
  stackCopyFeature,
  largeWriteFeature,
  operationsFeature,
  { since: 2, title: "the bucket's vote", writes: ['noteWitnessCheck'] },
  { since: 3, title: 'a drill', tables: ['drills'], writes: ['startDrill'] },
  { since: 3, title: 'a standby', tables: ['standbyPairs'] },
  {
    since: 3,
    title: 'a login',
    tables: ['logins'],
    writes: ['inviteUser', 'registerPasskey', 'signIn', 'signOut'],
  },
]

const labelFeatures = [...labelDefinitions].flatMap(([name, { since = 1, actsOn }]): FeatureGate[] =>
  since === 1 ? [] : [{ since, title: `label ${name}`, labels: [name], needsWorker: actsOn !== 'managers' }],
)

const notifyChannels: FeatureGate = { since: 2, title: 'label skep.notify with anything but one webhook' }

const spellingFeatures = [...labelDefinitions].flatMap(([name, { value, actsOn }]) => {
  const title = `this spelling of label ${name}`
  const feature: FeatureGate = { since: 3, title, labels: [name], needsWorker: actsOn !== 'managers' }
  return value.newerSpelling === undefined ? [] : [{ name, pattern: value.newerSpelling, feature }]
})

/** Returns the features that one of the labels, or its value, belongs to. */
export function listFeaturesOfLabels(labels: Readonly<Record<string, string>>): readonly FeatureGate[] {
  const used = [...features, ...labelFeatures].filter((feature) =>
    feature.labels?.some((label) => Object.hasOwn(labels, label)),
  )
  for (const { name, pattern, feature } of spellingFeatures) {
    const text = labels[name]
    if (text !== undefined && pattern.test(text)) used.push(feature)
  }
  const urls = labels['skep.notify']
  return urls === undefined || isOneWebhook(urls) ? used : [...used, notifyChannels]
}

/** The part of a store's view that feature checks need. */
export interface VersionView extends ClusterView {
  readonly nodes: { list(): readonly Node[] }
}

/** Returns the current cluster version. A swarm that does not exist yet will start with the latest one. */
export function clusterVersion(view: ClusterView): number {
  const cluster = getCluster(view)
  return cluster === undefined ? latestClusterVersion : (cluster.clusterVersion ?? 1)
}

/** The highest cluster version that the node supported when it last opened a session. 1 if it never did. */
export function nodeVersion({ build }: Pick<Node, 'build'>): number {
  return build?.clusterVersion ?? 1
}

export function nodeHasFeature(node: Pick<Node, 'build'>, feature: FeatureGate): boolean {
  return nodeVersion(node) >= feature.since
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
export function requireFeature(view: VersionView, feature: FeatureGate): void {
  const { since, title } = feature
  if (clusterVersion(view) >= since) return
  const outdated = view.nodes.list().filter((node) => appliesLog(node) && !nodeHasFeature(node, feature))
  const names = outdated.map(
    ({ id, description, status }) =>
      `${description?.Hostname ?? id}${status.state === 'down' ? ' (down)' : ''}`,
  )
  const remedy =
    names.length === 0
      ? 'the swarm is switching to it, try again'
      : `upgrade skepd on ${names.sort().join(', ')}`
  throw clusterError('FailedPrecondition', `${title} needs cluster version ${since}: ${remedy}`)
}

/**
 * Rejects a new manager that is too old to apply the log.
 * @param name how the error refers to the node, such as `this node`.
 * @throws {SwarmError} FailedPrecondition.
 */
export function requireManagerVersion(view: ClusterView, name: string, supported = 1): void {
  const needed = clusterVersion(view)
  if (supported >= needed) return
  throw clusterError(
    'FailedPrecondition',
    `${name} cannot become a manager: the swarm has cluster version ${needed}, but the node supports only ${supported}. Upgrade its skepd first`,
  )
}
