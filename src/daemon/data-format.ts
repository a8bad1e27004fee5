import { join } from 'node:path'
import Type from 'typebox'
import { replaceFile } from '../env/io.js'
import { systemFiles } from '../env/system-files.js'
import { latestClusterVersion } from '../model/cluster/cluster-version.js'
import { epoch, formatProblem } from '../model/cluster/data-format.js'
import { Shape } from '../model/validation/shape.js'
import { OptionError } from './options.js'

const FormatSchema = Type.Object({
  /** The writer's `epoch`. */
  format: Type.Integer({ minimum: 1 }),
  clusterVersion: Type.Optional(Type.Integer()),
  /** Version of the skepd that wrote this file. */
  release: Type.Optional(Type.String()),
})
const markShape = new Shape(FormatSchema)

/**
 * Checks that this skepd can read the data root, and records its cluster version in `format.json`.
 * @param version the version of this skepd
 * @throws {OptionError} if the data is too new or too old, or `format.json` is damaged.
 */
export async function claimDataFormat(dataRoot: string, version: string): Promise<void> {
  const path = join(dataRoot, 'format.json')
  const text = systemFiles.read(path)
  const found = markShape.parse(text)
  if (text !== undefined && found === undefined)
    throw new OptionError(
      `${path} is damaged: delete it if the skepd that ran here last was not newer than this one`,
    )
  if (found?.format === epoch && found.clusterVersion === latestClusterVersion) return
  const problem = found && formatProblem(found.format, found.clusterVersion)
  if (problem !== undefined) {
    // Development builds share a version number, so ours would only confuse.
    const release = (found?.release ?? version) === version ? '' : ` (${found?.release})`
    throw new OptionError(`cannot use the data in ${dataRoot}: ${problem}${release}`)
  }
  const mark = { format: epoch, clusterVersion: latestClusterVersion, release: version }
  await replaceFile(systemFiles, path, `${JSON.stringify(mark)}\n`, 0o600)
}
