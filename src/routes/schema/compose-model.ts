// Derives the types of a Compose model in the OpenAPI document from the schema of the Compose Specification.
import { resolvedSchema } from '../../compose/schema.js'
import { mapValues } from '../../env/own.js'

interface SpecNode {
  readonly $ref?: string
  readonly description?: string
  readonly type?: string | readonly string[]
  readonly enum?: readonly string[]
  readonly oneOf?: readonly SpecNode[]
  readonly items?: SpecNode
  readonly properties?: Readonly<Record<string, SpecNode>>
  readonly patternProperties?: Readonly<Record<string, SpecNode>>
}

const root: SpecNode & { readonly $defs: Readonly<Record<string, SpecNode>> } = resolvedSchema()

const pascalCase = (key: string) => key.replaceAll(/(?:^|_)(\w)/g, (_, first: string) => first.toUpperCase())

/**
 * Adds the type of each section's entries. The routes' own schemas allow any value there, because the routes also
 * accept Compose's short syntax.
 */
export function withComposeTypes(model: { readonly properties?: object }): object {
  const sections = Object.entries(model.properties ?? {}).map(([key, section]: [string, object]) => {
    const [entry] = Object.values(root.properties?.[key]?.patternProperties ?? {})
    return [key, { ...section, ...(entry && { additionalProperties: longForm(entry, 'Compose') }) }] as const
  })
  return { ...model, properties: Object.fromEntries(sections) }
}

/**
 * Keeps only the longest form of each value, because code generators cannot handle unions.
 * @param title names the type, unless the specification has a name for it.
 */
function longForm(node: SpecNode, title: string): Readonly<Record<string, unknown>> {
  const { description = 'See the Compose Specification.' } = node
  const name = node.$ref?.split('/').pop()
  if (name !== undefined) return longForm({ description, ...root.$defs[name] }, `Compose${pascalCase(name)}`)
  if (node.oneOf !== undefined) {
    const forms = node.oneOf.map((form) => longForm({ ...form, description }, title))
    const findForm = (type: string) => forms.find((form) => form['type'] === type)
    // Otherwise, Java's client sends an unset `entrypoint` as an empty list, which clears the image's entrypoint.
    if (findForm('null') && findForm('array')) return { ...findForm('array'), nullable: true }
    return findForm('object') ?? findForm('array') ?? forms[0] ?? {}
  }
  const [type] = [node.type ?? 'object'].flat()
  if (type === 'array') return { type, description, items: longForm(node.items ?? {}, `${title}Entry`) }
  if (type === 'integer' || type === 'number')
    return { type, description, format: type === 'integer' ? 'int64' : 'double' }
  if (type !== 'object') return { type, description, examples: node.enum }
  if (node.properties === undefined) {
    const [entry] = Object.values(node.patternProperties ?? {})
    return { type, description, additionalProperties: entry ? longForm(entry, `${title}Entry`) : true }
  }
  const properties = mapValues(node.properties, (field, key) => longForm(field, title + pascalCase(key)))
  return { type, title, description, properties }
}
