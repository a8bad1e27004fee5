import { groupBy } from '../env/group-by.js'
import { clusterVersion, nodeVersion, type VersionView } from '../model/cluster-version.js'

export interface Versions {
  readonly clusterVersion: number
  /** The skepd builds in use, oldest first. */
  readonly builds: readonly {
    readonly release?: string
    readonly clusterVersion: number
    readonly hostnames: readonly string[]
  }[]
}

/** Groups the nodes by their skepd build. Omits nodes that have never connected. */
export function nodeVersions(view: VersionView): Versions {
  const described = view.nodes.list().filter(({ description }) => description !== undefined)
  const builds = [...groupBy(described, (node) => `${nodeVersion(node)} ${node.build?.release ?? ''}`)]
    .sort(([a], [b]) => a.localeCompare(b, 'en', { numeric: true }))
    .map(([, nodes]) => ({
      ...nodes[0]?.build,
      clusterVersion: nodeVersion(nodes[0] ?? {}),
      hostnames: nodes.map(({ id, description }) => description?.Hostname ?? id).sort(),
    }))
  return { clusterVersion: clusterVersion(view), builds }
}

const maxNamedNodes = 3

/** Describes mixed versions for the summary of `skep status`. Empty if all nodes run the same skepd. */
export function mixedVersionsText({ clusterVersion, builds }: Versions): readonly string[] {
  // A leader at cluster version 1 does not record which skepd each node runs, so all releases are unknown.
  if (builds.length === 1 && builds[0]?.release === undefined)
    return [`mixed versions: the leader supports only cluster version ${clusterVersion}`]
  if (builds.length <= 1) return []
  const groups = builds.map(({ release = 'an older build', clusterVersion: supported, hostnames }) => {
    const nodes = hostnames.length > maxNamedNodes ? `${hostnames.length} nodes` : hostnames.join(', ')
    return `${release} (supports ${supported}) on ${nodes}`
  })
  return [`mixed versions at cluster version ${clusterVersion}: ${groups.join('; ')}`]
}
