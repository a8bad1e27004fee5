import { Errors } from 'typebox/schema'
import schema from './compose-spec.json' with { type: 'json' }
import type { Layer } from './document.js'
import { ComposeError } from './positions.js'

/** The schema without `uniqueItems`, because Compose accepts duplicate list items and merges them. */
const lenientSchema = JSON.parse(
  JSON.stringify(schema, (key, value: unknown) => (key === 'uniqueItems' ? undefined : value)),
) as typeof schema

/**
 * Validates a file against the schema of the Compose specification, from compose-go 2.10.2.
 * @throws {ComposeError} for the most deeply nested invalid value.
 */
export function checkSchema({ tree, positions }: Layer): void {
  const [, errors] = Errors(lenientSchema, tree)
  const located = errors.map((error) => ({ ...error, path: pointer(error.instancePath) }))
  const depth = Math.max(...located.map(({ path }) => path.length))
  const innermost = located.filter(({ path }) => path.length === depth)
  const [first] = innermost
  if (first === undefined) return
  const here = innermost.filter(({ instancePath }) => instancePath === first.instancePath)
  const types = here.flatMap((error) => (error.keyword === 'type' ? [error.params.type].flat() : []))
  throw new ComposeError(reason(first, types), first.path, positions.at(first.path))
}

function reason(
  { keyword, message }: { readonly keyword: string; readonly message: string },
  types: readonly string[],
) {
  // The validator reports an unknown key as a violation of the boolean schema `false`.
  if (keyword === 'boolean') return 'unknown key'
  if (types.length === 0) return message
  const names = types.map((type) => (type === 'object' ? 'mapping' : type === 'array' ? 'list' : type))
  return `must be ${[...new Set(names)].join(' or ')}`
}

function pointer(text: string): readonly string[] {
  return text
    .split('/')
    .slice(1)
    .map((key) => key.replaceAll('~1', '/').replaceAll('~0', '~'))
}
