import { groupBy } from '../env/group-by.js'
import { clusterVersion, type VersionView } from '../model/cluster-version.js'
import type { SwarmState } from './schema/types.js'

export type Versions = SwarmState['versions']

/** Groups the nodes by their skepd build. Omits nodes that have never connected. */
export function nodeVersions(view: VersionView): Versions {
  const nodes = view.nodes
    .list()
    .flatMap(({ id, build, description }) => (build ? { build, hostname: description?.Hostname ?? id } : []))
  const builds = [...groupBy(nodes, ({ build }) => `${build.clusterVersion} ${build.release}`)]
    .sort(([a], [b]) => a.localeCompare(b, 'en', { numeric: true }))
    .flatMap(([, group]) => {
      const hostnames = group.map(({ hostname }) => hostname).sort()
      return group[0] === undefined ? [] : { ...group[0].build, hostnames }
    })
  return { clusterVersion: clusterVersion(view), builds }
}

const maxNamedNodes = 3

/** Describes mixed versions for the summary of `skep status`. Empty if all nodes run the same skepd. */
export function mixedVersionsText({ clusterVersion, builds }: Versions): readonly string[] {
  if (builds.length <= 1) return []
  const groups = builds.map(({ release, clusterVersion: supported, hostnames }) => {
    const nodes = hostnames.length > maxNamedNodes ? `${hostnames.length} nodes` : hostnames.join(', ')
    return `${release} (supports ${supported}) on ${nodes}`
  })
  return [`mixed versions at cluster version ${clusterVersion}: ${groups.join('; ')}`]
}
