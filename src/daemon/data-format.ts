import { join } from 'node:path'
import Type from 'typebox'
import Value from 'typebox/value'
import { replaceFile } from '../env/io.js'
import { systemFiles } from '../env/system-files.js'
import { dataFormat, formatProblem } from '../model/data-format.js'
import { OptionError } from './options.js'

const FormatSchema = Type.Object({
  format: Type.Integer({ minimum: 1 }),
  /** Version of the skepd that upgraded the data to this format. */
  release: Type.Optional(Type.String()),
})

/**
 * Checks that this skepd can read the data root, and records the current data format in `format.json`.
 * @param version the version of this skepd
 * @throws {OptionError} if the data is too new or too old, or `format.json` is damaged.
 */
export async function claimDataFormat(dataRoot: string, version: string): Promise<void> {
  const path = join(dataRoot, 'format.json')
  const text = systemFiles.read(path)
  const found = text === undefined ? undefined : parseMark(path, text)
  if (found?.format === dataFormat) return
  const problem = found && formatProblem(found.format)
  if (problem !== undefined) {
    // Mention the skepd version that wrote the data, unless it equals ours and would only confuse. That can happen with
    // development builds, which may share a version number but use different data formats.
    const release = (found?.release ?? version) === version ? '' : ` (${found?.release})`
    throw new OptionError(`cannot use the data in ${dataRoot}: ${problem}${release}`)
  }
  // `since` is only for older skepd versions (data format 2). When they find newer data, they insert it into the error
  // "install skepd <since> or newer".
  const mark = { format: dataFormat, since: `with data format ${dataFormat}`, release: version }
  await replaceFile(systemFiles, path, `${JSON.stringify(mark)}\n`, 0o600)
}

function parseMark(path: string, text: string) {
  try {
    const mark: unknown = JSON.parse(text)
    if (Value.Check(FormatSchema, mark)) return mark
  } catch {
    // Ignore the parse error: the code below reports the file as damaged.
  }
  throw new OptionError(
    `${path} is damaged: delete it if the skepd that ran here last was not newer than this one`,
  )
}
