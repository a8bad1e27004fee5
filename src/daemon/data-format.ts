import { join } from 'node:path'
import Type from 'typebox'
import { replaceFile } from '../env/io.js'
import { systemFiles } from '../env/system-files.js'
import { latestClusterVersion } from '../model/cluster/cluster-version.js'
import { epoch, formatProblem } from '../model/cluster/data-format.js'
import { upgradeSwarmDirectory } from '../model/old-formats/swarm-directory.js'
import { SwarmDirectory } from '../node/membership/state-file.js'
import { Shape } from '../model/validation/shape.js'
import { OptionError } from './options.js'

const FormatSchema = Type.Object({
  /** The writer's `epoch`. */
  format: Type.Integer({ minimum: 1 }),
  clusterVersion: Type.Optional(Type.Integer()),
  /** Version of the skepd that wrote this file. */
  release: Type.Optional(Type.String()),
})
const formatShape = new Shape(FormatSchema)

/**
 * Checks that this skepd can read the data root, converts its files, and records its cluster version in `format.json`.
 * @param version the version of this skepd
 * @throws {OptionError} if the data is too new or too old, or `format.json` is damaged.
 */
export async function claimDataFormat(dataRoot: string, version: string): Promise<void> {
  const path = join(dataRoot, 'format.json')
  const text = systemFiles.read(path)
  const stored = formatShape.parse(text)
  if (text !== undefined && stored === undefined)
    throw new OptionError(
      `${path} is damaged: delete it if the skepd that ran here last was not newer than this one`,
    )
  if (stored !== undefined) {
    if (stored.format === epoch && stored.clusterVersion === latestClusterVersion) return
    const problem = formatProblem(stored.format, stored.clusterVersion)
    if (problem !== undefined) {
      // Name the writer's version only if it differs from ours. All development builds have the same one.
      const { release = version } = stored
      const writer = release === version ? '' : ` (${release})`
      throw new OptionError(`cannot use the data in ${dataRoot}: ${problem}${writer}`)
    }
  }
  await upgradeSwarmDirectory(systemFiles, new SwarmDirectory(systemFiles, dataRoot).path)
  const mark = { format: epoch, clusterVersion: latestClusterVersion, release: version }
  await replaceFile(systemFiles, path, `${JSON.stringify(mark)}\n`, 0o600)
}
