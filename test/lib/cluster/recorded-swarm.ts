// The data that the first release of each cluster version wrote. `e2e/cluster/freeze` records it.
import { readdirSync } from 'node:fs'

const directory = 'test/unit/schema'

/**
 * The path of an archive with `swarm.json`, `schema.txt`, `swarm.backup`, and the data root of each node in a directory
 * with its name. It also has the backup target in `bucket`, and its key in `backup.key`. All keys and secrets belong to a
 * swarm that existed only in a test.
 */
export const recordingOf = (clusterVersion: number): string => `${directory}/version-${clusterVersion}.tar.gz`

/** The cluster versions that have a recording, and therefore must not change. */
export const frozenVersions = (): readonly number[] =>
  readdirSync(directory).flatMap((name) => /^version-(\d+)\.tar\.gz$/.exec(name)?.slice(1).map(Number) ?? [])

/** The commits before Skep 0.1.0 whose data has that release's format number, but other shapes. Oldest first. */
export const developmentBuilds = ['8c7e6745', 'bb01bf43', 'b0993f6b', '58b8493be'] as const

/** As `recordingOf`, without the large `bucket`. `e2e/cluster/upgrade-from-development` records these. */
export const recordingOfBuild = (commit: string): string => `${directory}/build-${commit}.tar.gz`

/** All recordings, each with its writer's cluster version, and the name of that writer. */
export const listRecordings = () => [
  ...developmentBuilds.map((commit) => ({
    name: `commit ${commit}`,
    version: 1,
    path: recordingOfBuild(commit),
  })),
  ...frozenVersions().map((version) => ({
    name: `cluster version ${version}`,
    version,
    path: recordingOf(version),
  })),
]

/** The content of the file `orders` in the backup of the volume `shop_data`. */
export const recordedOrder = 'order-1'

/** The content of `swarm.json`. */
export interface RecordedSwarm {
  /** When the daemons were killed. */
  readonly atMs: number
  readonly unlockKey: string
  readonly workerToken: string
  /** The manager, then the worker. */
  readonly nodes: readonly {
    readonly name: string
    readonly address: string
    readonly containers: readonly { readonly Name: string; readonly Labels: Record<string, string> }[]
  }[]
}
