// Validates Compose files against the official JSON schema, and turns its errors into messages with a file and line.
import { Check, Errors } from 'typebox/schema'
import schema from './compose-spec.json' with { type: 'json' }
import { isMapping, type Mapping } from './tree.js'
import type { Layer } from './layer.js'

/** Returns a copy of the Compose schema without the keywords that `isDropped` selects. */
function schemaWithout(isDropped: (key: string, value: unknown) => boolean): typeof schema {
  const text = JSON.stringify(schema, (key, value: unknown) => {
    // Compose accepts duplicate list items, and merges them.
    if (key === 'uniqueItems' || isDropped(key, value)) return undefined
    return value
  })
  return JSON.parse(text) as typeof schema
}

const projectSchema = schemaWithout(() => false)
/** The schema for a single file, which may leave a dependency's `condition` or half of a ulimit to another file. */
const fileSchema = schemaWithout((key, value) => {
  if (key !== 'required' || !Array.isArray(value)) return false
  return value.includes('condition') || value.includes('soft')
})

/** Validates one file, which may leave keys out or empty because another file has them. Throws like `checkProject`. */
export function checkFile(layer: Layer): void {
  checkProject({ ...layer, tree: withoutNulls(layer.tree) }, fileSchema)
}

/** Returns the schema for models sent to the API. Their secrets may have `content`: a manager cannot read user files. */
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
  // Try `Check` first, because `Errors` is much slower.
  if (Check(rules, tree)) return
  const [, errors] = Errors(rules, tree)
  const located = errors.map((error) => ({ ...error, path: parseJsonPointer(error.instancePath) }))
  const depth = Math.max(...located.map(({ path }) => path.length))
  const innermost = located.filter(({ path }) => path.length === depth)
  const [first] = innermost
  if (first === undefined) return
  // The validator reports an unknown key as a violation of the boolean schema `false`.
  if (first.keyword === 'boolean') throw positions.error('unknown key', first.path, 'unknown')

  // If a value may have several types, the validator reports one error for each.
  const allowedTypes: string[] = []
  for (const error of innermost) {
    if (error.instancePath === first.instancePath && error.keyword === 'type') {
      allowedTypes.push(...[error.params.type].flat())
    }
  }
  if (allowedTypes.length === 0) throw positions.error(first.message, first.path)
  const typeNames = new Set(allowedTypes.map(toYamlTypeName))
  throw positions.error(`must be ${[...typeNames].join(' or ')}`, first.path)
}

function toYamlTypeName(jsonType: string): string {
  if (jsonType === 'object') return 'mapping'
  if (jsonType === 'array') return 'list'
  return jsonType
}

/** Splits a JSON pointer such as `/services/web` into its keys. */
function parseJsonPointer(text: string): readonly string[] {
  return text
    .split('/')
    .slice(1)
    .map((key) => key.replaceAll('~1', '/').replaceAll('~0', '~'))
}
