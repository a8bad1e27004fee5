import type { Static, TSchema } from 'typebox'
import type { Env } from '../../env/env.js'
import { tryParseJson } from '../../model/text/json.js'
import type { Shape } from '../../model/validation/shape.js'

/**
 * Reads state that an earlier skepd has saved, and that this one can build again. So a file that is damaged or cannot be
 * read is only logged, and the next write replaces it.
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
