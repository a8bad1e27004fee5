import { dirname } from 'node:path'
import type { Static, TSchema } from 'typebox'
import { replaceFile, type Files } from '../env/io.js'
import { wrongState } from '../model/errors.js'
import { tryParseJson } from '../model/text/json.js'
import type { Shape } from '../model/validation/shape.js'

/**
 * Reads and validates a JSON file. Returns undefined if the file does not exist.
 * @throws {SwarmError} FailedPrecondition if its content does not match the schema.
 */
export function readJsonFile<S extends TSchema>(
  files: Files,
  path: string,
  shape: Shape<S>,
): Static<S> | undefined {
  const text = files.read(path)
  if (text === undefined) return undefined
  const value = tryParseJson(text)
  if (shape.validate(value)) return value
  const reason = value === undefined ? ': it is not JSON' : shape.errors(value)
  throw wrongState(`${path} has an unknown format${reason}`)
}

/** Replaces a file atomically. The file and its directory survive a power loss. */
export async function writeJsonFile(files: Files, path: string, value: object): Promise<void> {
  files.makeDirectory(dirname(path))
  await replaceFile(files, path, JSON.stringify(value, undefined, 2), 0o600)
  await files.syncDirectory(dirname(dirname(path)))
}
