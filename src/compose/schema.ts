import { Check, Errors } from 'typebox/schema'
import schema from './compose-spec.json' with { type: 'json' }
import { isMapping, type Mapping } from './tree.js'
import type { Layer } from './layer.js'

function schemaWithout(isDropped: (key: string, value: unknown) => boolean): typeof schema {
  // Compose accepts duplicate list items, and merges them.
  const text = JSON.stringify(schema, (key, value: unknown) =>
    key === 'uniqueItems' || isDropped(key, value) ? undefined : value,
  )
  return JSON.parse(text) as typeof schema
}

const projectSchema = schemaWithout(() => false)
/** The schema for a single file, which may leave a dependency's `condition` or half of a ulimit to another file. */
const fileSchema = schemaWithout(
  (key, value) =>
    key === 'required' && Array.isArray(value) && ['condition', 'soft'].some((word) => value.includes(word)),
)

/** Validates one file, which may leave keys out or empty because another file has them. Throws like `checkProject`. */
export function checkFile(layer: Layer): void {
  checkProject({ ...layer, tree: withoutNulls(layer.tree) }, fileSchema)
}

/** Returns the schema of a model for the API. A secret may have `content`, because a manager reads no file. */
export function resolvedSchema(): typeof schema {
  const rules = structuredClone(projectSchema)
  Object.assign(rules.$defs.secret.properties, { content: rules.$defs.config.properties.content })
  return rules
}

function withoutNulls(tree: Mapping): Mapping {
  const entries = Object.entries(tree).filter(([, value]) => value !== null)
  return Object.fromEntries(
    entries.map(([key, value]) => [key, isMapping(value) ? withoutNulls(value) : value]),
  )
}

/**
 * Validates the merged files against the schema of the Compose specification.
 * @throws {ComposeError} for the most deeply nested invalid value.
 */
export function checkProject({ tree, positions }: Layer, rules = projectSchema): void {
  // Collecting errors is much slower.
  if (Check(rules, tree)) return
  const [, errors] = Errors(rules, tree)
  const located = errors.map((error) => ({ ...error, path: pointer(error.instancePath) }))
  const depth = Math.max(...located.map(({ path }) => path.length))
  const innermost = located.filter(({ path }) => path.length === depth)
  const [first] = innermost
  if (first === undefined) return
  // The validator reports an unknown key as a violation of the boolean schema `false`.
  if (first.keyword === 'boolean') throw positions.error('unknown key', first.path, 'unknown')
  const here = innermost.filter(({ instancePath }) => instancePath === first.instancePath)
  const types = here.flatMap((error) => (error.keyword === 'type' ? [error.params.type].flat() : []))
  throw positions.error(reason(first.message, types), first.path)
}

function reason(message: string, types: readonly string[]) {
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
