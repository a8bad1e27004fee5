import { join } from 'node:path'
import Type from 'typebox'
import Value from 'typebox/value'
import { readIfPresent, replaceFile } from '../ca/durable-file.js'
import { OptionError } from './options.js'

/**
 * Version of everything below the data root. Raise it when an older skepd could no longer read, or would damage, what
 * this one writes. Backups hold the same files, so raise the version in `node/backup/format.ts` with it.
 */
const currentFormat = 2

const FormatSchema = Type.Object({
  format: Type.Integer({ minimum: 1 }),
  /** The skepd that brought the data to this format. */
  since: Type.String(),
})

/**
 * Checks that this skepd can read the data root, and marks it as data of this format.
 * @param version of this skepd
 * @throws {OptionError} if the data has a newer format, or its mark is damaged.
 */
export async function claimDataFormat(
  dataRoot: string,
  version: string,
  format = currentFormat,
): Promise<void> {
  const path = join(dataRoot, 'format.json')
  const text = await readIfPresent(path)
  const found = text === undefined ? undefined : parseMark(path, text)
  if (found !== undefined && found.format > format) {
    throw new OptionError(
      `skepd ${version} is too old for the data in ${dataRoot}: install skepd ${found.since} or newer`,
    )
  }
  if (found?.format === format) return
  await replaceFile(path, `${JSON.stringify({ format, since: version })}\n`, 0o600)
}

function parseMark(path: string, text: string) {
  try {
    const mark: unknown = JSON.parse(text)
    if (Value.Check(FormatSchema, mark)) return mark
  } catch {
    // Reported below.
  }
  throw new OptionError(
    `${path} is damaged: delete it if the skepd that ran here last was not newer than this one`,
  )
}
