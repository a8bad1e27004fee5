import { tryOr } from '../../env/expected-errors.js'
import { badRequest, errorText } from '../errors.js'

/** Parses JSON, or returns undefined if it is invalid. The parser's error would quote the text, which may be a secret. */
export function tryParseJson(text: string | Buffer): unknown {
  return tryOr(undefined, (): unknown => JSON.parse(text.toString()))
}

/** Parses the JSON of a request. @throws {SwarmError} InvalidArgument, with the parser's reason. */
export function parseJsonInput(text: string): unknown {
  try {
    return JSON.parse(text)
  } catch (error) {
    throw badRequest(`invalid JSON: ${errorText(error)}`, error)
  }
}
