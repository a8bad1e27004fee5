import { operations, type ApiRoute } from '../../../src/routes/schema/index.js'
import type { ResponseSpec } from '../../../src/routes/schema/operation.js'

interface Schema {
  readonly type?: string
  readonly items?: Schema
  readonly required?: readonly string[]
  readonly properties?: Readonly<Record<string, Schema>>
}

/** Returns a reply that the CLI accepts for a route. Each required field that `given` lacks gets its zero value. */
export function replyTo(route: ApiRoute, given: unknown): unknown {
  const [response] = Object.values<ResponseSpec>(
    operations.find((known) => known.route === route)?.responses ?? {},
  )
  return typeof response === 'object' ? filled(response.itemSchema ?? response.schema, given) : undefined
}

function filled({ type, items = {}, required = [], properties = {} }: Schema, given: unknown): unknown {
  if (type === 'array') return Array.isArray(given) ? given.map((item) => filled(items, item)) : []
  if (type !== 'object') return given ?? (type === 'string' ? '' : type === 'boolean' ? false : 0)
  const fields = new Map<string, unknown>(Object.entries(given ?? {}))
  for (const [name, schema] of Object.entries(properties)) {
    if (required.includes(name) || fields.get(name) !== undefined)
      fields.set(name, filled(schema, fields.get(name)))
  }
  return Object.fromEntries(fields)
}
