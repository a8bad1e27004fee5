const strictlyTrue: ReadonlySet<string> = new Set(['1', 't', 'T', 'TRUE', 'true', 'True'])
const strictlyFalse: ReadonlySet<string> = new Set(['0', 'f', 'F', 'FALSE', 'false', 'False'])

/** Parses like Go's strconv.ParseBool. Returns undefined where that fails. */
export function parseGoBoolean(value: string): boolean | undefined {
  if (strictlyTrue.has(value)) return true
  return strictlyFalse.has(value) ? false : undefined
}
