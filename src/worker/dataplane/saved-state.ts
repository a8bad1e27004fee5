import type { Static, TSchema } from 'typebox'
import type { Env } from '../../env/env.js'
import { tryParseJson } from '../../model/text/json.js'
import type { Shape } from '../../model/validation/shape.js'

/**
 * Reads a JSON file that an earlier skepd process saved. If the file is damaged or unreadable, this logs a warning and
 * returns undefined, because skepd can rebuild the state and the next write replaces the file.
 * @param read returns the JSON text, or undefined if there is none.
 */
export function readSavedState<S extends TSchema>(
  { log }: Pick<Env, 'log'>,
  path: string,
  shape: Shape<S>,
  read: (path: string) => string | undefined,
): Static<S> | undefined {
  try {
    const text = read(path)
    if (text === undefined) return undefined
    const state = tryParseJson(text)
    if (shape.validate(state)) return state
    log.warn({ path }, 'dataplane: a state file is damaged; continuing without it')
  } catch (error) {
    log.warn({ path, err: error }, 'dataplane: cannot read a state file; continuing without it')
  }
  return undefined
}
